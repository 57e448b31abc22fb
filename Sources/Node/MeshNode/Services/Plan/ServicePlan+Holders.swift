import NetAddress

extension ServicePlan {
    /// A LoadBalancer Service, and how the mesh serves it.
    struct Entry {
        enum Holder {
            /// The Service's own status holds its mesh address.
            case itself
            /// `nil` until the companion exists.
            case companion(ServiceObject?)
            /// The mesh does not serve it.
            case none
        }

        let object: ServiceObject
        let holder: Holder
        /// The address that the Service has had so far, if it may keep it.
        var address: IPAddress?

        var holdingObject: ServiceObject? {
            switch holder {
            case .itself: object
            case .companion(let companion): companion
            case .none: nil
            }
        }

        /// Whether the Service's status has the addresses of another load balancer.
        var hasOtherStatus: Bool { object.meshAddress == nil && !object.ingress.isEmpty }
    }

    /// Decides for each Service whether the mesh writes its status or needs a companion.
    mutating func selectHolders(
        for exposed: [ServiceObject], among all: [ServiceObject], claims: [ObjectReference: String]
    ) -> [Entry] {
        let existing = Set(all.map(\.key))
        var companions = Dictionary(grouping: all.filter { $0.companionOf != nil }.oldestFirst) {
            $0.companionOf ?? ""
        }
        var entries: [Entry] = []
        for object in exposed {
            let subject = object.reference()
            var holder = Entry.Holder.itself
            if !object.hasMeshClass, !environment.classOnlyServers.isEmpty {
                holder = .none
                let servers = environment.classOnlyServers.joined(separator: ", ")
                outcomes.append(
                    ServiceOutcome(
                        subject, .excluded,
                        "it gets no mesh address, because `load-balancer: class` is set on \(servers)"
                    ))
            } else if companions[object.key] != nil
                || needsCompanion(object, claim: claims[subject])
            {
                holder = companion(
                    of: object, companions[object.key]?.first, besides: existing)
            }
            if case .companion(.some) = holder {
                companions[object.key]?.removeFirst()
            } else if environment.classOnlyServers.isEmpty {
                // A claim is needed until a companion shows that the status is not the mesh's.
                self.claims[subject] = claims[subject]
            }
            let entry = Entry(object: object, holder: holder)
            if object.meshAddress != nil, entry.holdingObject?.key != object.key {
                let version = object.metadata.resourceVersion ?? ""
                changes.append(
                    Change(subject: subject, action: .release(name: subject.name, version: version))
                )
            }
            entries.append(entry)
        }
        for unused in companions.values.joined().sorted(by: { $0.key < $1.key }) {
            changes.append(
                Change(
                    subject: unused.reference(),
                    action: .deleteCompanion(
                        name: unused.metadata.name, version: unused.metadata.resourceVersion ?? ""))
            )
        }
        return entries
    }

    private func needsCompanion(_ object: ServiceObject, claim: String?) -> Bool {
        guard object.spec?.ipFamilies?.contains("IPv4") != false else { return true }
        guard !object.hasMeshClass, object.meshAddress == nil else { return false }
        // MetalLB without a pool leaves no mark, but clears every status.
        let wasCleared = claim != nil && claim != object.metadata.resourceVersion
        return wasCleared || object.spec?.loadBalancerClass != nil || !object.ingress.isEmpty
            || object.hasCloudFinalizer
    }

    private mutating func companion(
        of object: ServiceObject, _ current: ServiceObject?, besides existing: Set<String>
    ) -> Entry.Holder {
        func refuse(_ cause: String) -> Entry.Holder {
            outcomes.append(
                ServiceOutcome(
                    object.reference(), .notServed,
                    "it gets no mesh address, because the mesh cannot use its status and \(cause)",
                    fix:
                        "create it again with `loadBalancerClass: \(Self.loadBalancerClass)` and an IPv4 ClusterIP"
                ))
            return .none
        }
        guard object.spec?.selector?.isEmpty == false else { return refuse("it has no selector") }
        guard
            let name = current?.metadata.name
                ?? CompanionService.name(for: object, besides: existing)
        else { return refuse("other Services have the names for its companion") }
        let desired = CompanionService(of: object, named: name)
        if current.map(desired.matches) != true {
            changes.append(Change(subject: object.reference(), action: .apply(desired)))
        }
        return .companion(current)
    }
}
