/// What the mesh did with a Kubernetes object. It becomes an Event, and `doctor` lists it if it has a fix.
package struct ServiceOutcome: Hashable, Sendable {
    /// The raw values are the reasons of the Events.
    package enum Reason: String, Sendable {
        case published = "MeshPublished"
        /// The option `load-balancer` excludes the Service.
        case excluded = "MeshExcluded"
        /// The object's own controller has not given it an address yet.
        case waiting = "MeshWaiting"
        case addressRefused = "MeshAddressRefused"
        case nameRefused = "MeshNameRefused"
        case dnsPortTaken = "MeshDNSPortTaken"
        case notServed = "MeshNotServed"
        case limitReached = "MeshLimitReached"
    }

    package let object: ObjectReference
    package let reason: Reason
    /// One sentence, without a final period.
    package let text: String
    /// `nil` if nothing is wrong.
    package let fix: String?

    /// Whether the object needs a change, rather than time.
    package var isRefusal: Bool { fix != nil && reason != .waiting }

    package init(_ object: ObjectReference, _ reason: Reason, _ text: String, fix: String? = nil) {
        (self.object, self.reason, self.text, self.fix) = (object, reason, text, fix)
    }
}
