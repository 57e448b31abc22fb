import Configuration
import NetAddress

/// What the host's resolver should do.
package struct ResolverGoal: Hashable, Sendable {
    package var choice: DNSIntegrationMode
    /// The mesh interface; empty without one.
    package var interface: String
    package var zone: String
    /// Other domains that the node resolves: reverse zones, and suffixes of accepted subnets.
    package var domains: [String]
    /// The node's addresses that listen on port 53.
    package var servers: [IPAddress]
    /// Whether the host's own method is known not to work.
    package var fallsBack: Bool = false
    /// Whether the operator did not request the integration, which then must break nothing.
    package var isAutomatic: Bool = false
    /// Whether diverting the writer of resolv.conf has failed, as on a full disk.
    package var needsMount: Bool = false

    package init(
        choice: DNSIntegrationMode, interface: String, zone: String, domains: [String],
        servers: [IPAddress]
    ) {
        self.choice = choice
        self.interface = interface
        self.zone = zone
        self.domains = domains
        self.servers = servers
    }

    /// The method for a host with this resolv.conf; never `auto`.
    func method(for file: ResolvConf?) -> DNSIntegrationMode {
        guard choice == .auto else { return choice }
        guard !fallsBack, file?.path != ResolvConf.uplinkPath else { return .file }
        return switch file?.owner {
        case .systemdResolved where !interface.isEmpty: .resolved
        case .resolvconf: .resolvconf
        default: .file
        }
    }
}

/// The observed state of the host's resolver.
package struct ResolverState: Sendable {
    /// The host's own resolv.conf. While this node's file is in its place, this is the saved copy.
    package var file: ResolvConf?
    /// The content of this node's file, if it is mounted.
    package var mounted: String?
    package var diversion: ResolvConfDiversion.State?
    /// What NetworkManager would write to ``file`` if the mount did not prevent it.
    package var announced: ResolvConf?
    /// This node's resolvconf record.
    package var record: ResolvConf?
    /// The mesh interface's settings in systemd-resolved; observed only where that runs.
    package var link: Result<ResolvedLink.Settings, IntegrationProblem>?
    /// Whether dnsmasq is installed, so that it may start and read the mounted file.
    package var hasDnsmasq = false
    package var environment: ResolverEnvironment = ResolverEnvironment()
    /// This machine's running nodes in other meshes.
    package var others: [LocalZone] = []
    /// Those that have stopped, and whose guards are still cleaning up.
    package var stopping: [LocalZone] = []

    package init() {}
}

/// The changes that take the host from a ``ResolverState`` to a ``ResolverGoal``.
package struct ResolverPlan: Hashable, Sendable {
    package enum Step: Hashable, Sendable {
        /// Saves the host's file, and mounts a file with `text` over it.
        case mount(text: String, original: String)
        case rewriteMounted(String)
        /// Unmounts the node's file, then writes `replacement` to the host's file.
        case unmount(replacement: String?)
        /// Saves the host's file, diverts its writer, and writes `text` to resolv.conf.
        case divert(ResolvConfWriter, text: String, original: String)
        case endDiversion
        case addRecord(String)
        case deleteRecord
        case setLink(ResolvedLink.Settings)
        case revertLink
    }

    package private(set) var steps: [Step] = []
    /// The method in use after the steps, or why there is none. `nil` when the steps uncover a file
    /// that must be observed first.
    package private(set) var outcome: Result<DNSIntegrationMode, IntegrationProblem>?

    package init(_ goal: ResolverGoal, _ host: ResolverState) {
        let replacement = host.overwrite(ownServers: goal.servers)
        let writer = host.writer(for: goal)
        if host.mounted != nil, host.file == nil || replacement != nil || writer != nil {
            steps = [.unmount(replacement: replacement)]
            return
        }
        if let diversion = host.diversion, diversion.isStale || diversion.writer != writer {
            steps = [.endDiversion]
            return
        }
        // resolvconf rewrites the file that is about to be covered.
        if goal.fallsBack, host.record != nil {
            steps = [.deleteRecord]
            return
        }
        var method: DNSIntegrationMode? = goal.method(for: host.file)
        do throws(IntegrationProblem) {
            steps = try Self.steps(goal, host, writer)
            outcome = method.map { .success($0) }
        } catch {
            outcome = .failure(error)
            method = nil
        }
        // Whatever is not in use must go: it may point at an address that no longer responds.
        if method != .file, host.mounted != nil { steps.append(.unmount(replacement: nil)) }
        if method != .file, host.diversion != nil { steps.append(.endDiversion) }
        if method != .resolvconf, host.record != nil { steps.append(.deleteRecord) }
        if method == nil, case .success(let link) = host.link, !link.servers.isEmpty {
            steps.append(.revertLink)
        }
    }

    private static func steps(
        _ goal: ResolverGoal, _ host: ResolverState, _ writer: ResolvConfWriter?
    ) throws(IntegrationProblem) -> [Step] {
        guard let first = goal.servers.first else { throw .answersNothing }
        if goal.isAutomatic {
            guard let file = host.file else { throw .noUpstreams }
            if let problem = host.environment.objection(to: file, diverting: writer) {
                throw problem
            }
        }
        let nodes = goal.servers + (host.others + host.stopping).flatMap(\.servers)
        let hasUpstreams = host.file?.nameServers.contains { !nodes.contains($0) } ?? false
        let link = ResolvedLink.Settings(
            servers: Set(goal.servers), searchDomains: [goal.zone],
            routingDomains: Set(goal.domains).subtracting([goal.zone]), isDefaultRoute: false)
        switch goal.method(for: host.file) {
        case .resolved: return try host.link?.get() == link ? [] : [.setLink(link)]
        case .resolvconf:
            guard hasUpstreams || host.record != nil || host.environment.clients.expectsLease
            else { throw .noUpstreams }
            // One server only: glibc and Debian's resolvconf keep three, and the node finds its
            // upstreams among the others.
            let own = try host.listsAnotherNode(forwarding: goal.zone) ? [] : [first]
            if host.record?.nameServers == own, host.record?.search == [goal.zone] { return [] }
            return [.addRecord("search \(goal.zone)\n" + own.map { "nameserver \($0)\n" }.joined())]
        case .file:
            // With nss-resolve, glibc queries systemd-resolved whatever resolv.conf lists.
            let rest: [Step] = (try? host.link?.get()) ?? link == link ? [] : [.setLink(link)]
            if host.file?.owner == .edgevpn {
                if try host.listsAnotherNode(forwarding: goal.zone) { return rest }
                if !host.stopping.isEmpty { throw .handover }
            }
            // The node follows the uplink file and a writer, so it finds upstreams that appear later.
            let isUplink = host.file?.path == ResolvConf.uplinkPath
            guard let file = host.file, hasUpstreams || isUplink || writer != nil else {
                throw .noUpstreams
            }
            guard file.owner != .edgevpn else {
                throw .refused(ResolvConf.path, "another node manages it")
            }
            let header =
                ResolvConfMount(interface: goal.interface).header + "\n"
                + ResolvConf.note(diverting: writer)
            // systemd-resolved adds these servers to its uplink file, of which a kubelet uses three.
            let text = (host.announced ?? file).asking(
                isUplink ? [first] : goal.servers,
                zones: [goal.zone] + host.others.map(\.zone).filter { $0 != goal.zone },
                header: header, listsUpstreams: host.hasDnsmasq && !isUplink)
            if let writer {
                if host.diversion?.text == text, host.diversion?.isCurrent == true { return rest }
                // An edited copy of the node's file must not outlive the node.
                return [.divert(writer, text: text, original: file.text(without: nodes))] + rest
            }
            if host.mounted == nil { return [.mount(text: text, original: file.text)] + rest }
            return (host.mounted == text ? [] : [.rewriteMounted(text)]) + rest
        case .auto, .off: return []
        }
    }
}

extension ResolverState {
    /// The program to divert. A diverted one stays so while it restarts.
    fileprivate func writer(for goal: ResolverGoal) -> ResolvConfWriter? {
        guard let file, !goal.needsMount, goal.method(for: file) == .file else { return nil }
        let kept = diversion?.text == nil ? nil : diversion?.writer
        let running = environment.clients.writer(of: file, mayBeExpected: kept == nil)
        return running ?? kept
    }

    /// Whether resolv.conf lists the node of another mesh, which then forwards `zone` to this one.
    fileprivate func listsAnotherNode(forwarding zone: String) throws(IntegrationProblem) -> Bool {
        let listed = file?.nameServers.prefix(ResolvConf.serverLimit) ?? []
        guard let node = others.first(where: { $0.servers.contains(where: listed.contains) })
        else { return false }
        guard node.zone != zone else { throw .sameZone(node.interface) }
        return true
    }

    /// A new resolv.conf that another program wrote into the node's mounted file. The program meant to
    /// write the host's file. An edited copy of the node's file does not count.
    func overwrite(ownServers: [IPAddress]) -> String? {
        guard let mounted else { return nil }
        let written = ResolvConf(mounted, realPath: ResolvConf.path)
        let isForeign =
            written.owner != .edgevpn && !written.nameServers.contains(where: ownServers.contains)
        return isForeign && !written.nameServers.isEmpty ? mounted : nil
    }
}
