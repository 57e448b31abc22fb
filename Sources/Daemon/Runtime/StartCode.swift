import MeshBase

/// The findings about parts that a node starts without.
package enum StartCode: String, FindingCode {
    /// The datastore's programs are missing or too old, or its settings cannot be written.
    /// (problem)
    case datastoreUnavailable = "datastore-unavailable"
    /// The node cannot serve the API on the address of `api`. (problem)
    case apiUnavailable = "api-unavailable"
    /// The group of `api-socket-group` does not exist, so only the socket's owner can use the API.
    /// (problem)
    case apiGroupMissing = "api-group-missing"
    /// The node cannot listen on the address of `proxy` or `forward`. (problem)
    case proxyUnavailable = "proxy-unavailable"
    /// The DNS server cannot listen on its address. (problem)
    case dnsUnavailable = "dns-unavailable"
    /// The node cannot open its multicast DNS sockets, so LAN discovery is off. (note)
    case multicastUnavailable = "mdns-unavailable"
    /// The file of `bootstrap-log` cannot be created. (problem)
    case bootstrapLogUnavailable = "bootstrap-log-unavailable"
    /// The state directory was deleted or moved while the node was running. Restart the node.
    /// (problem)
    case stateDeleted = "state-deleted"

    package var section: String { "node" }
}
