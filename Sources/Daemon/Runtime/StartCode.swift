import MeshBase

/// The findings about parts that a node starts without.
package enum StartCode: String, FindingCode {
    case datastoreUnavailable = "datastore-unavailable"
    case apiUnavailable = "api-unavailable"
    case apiGroupMissing = "api-group-missing"
    case proxyUnavailable = "proxy-unavailable"
    case dnsUnavailable = "dns-unavailable"
    case multicastUnavailable = "mdns-unavailable"
    case bootstrapLogUnavailable = "bootstrap-log-unavailable"
    case stateDeleted = "state-deleted"

    package var section: String { "node" }
}
