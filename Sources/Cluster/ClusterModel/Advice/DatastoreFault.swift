/// A cause of a datastore failure that has its own remedy. The raw values are for the bootstrap log.
package enum DatastoreFault: UInt8, Codable, Hashable, Sendable, CaseIterable {
    /// The database or the write-ahead log cannot be read.
    case damagedData = 1
    /// A majority of the servers has other keys or values.
    case differentData
    /// etcd's user authentication is enabled, and the node has no etcd user.
    case authentication
    /// This machine's certificate or key cannot be loaded.
    case credentials
    /// The installed etcd is older than the cluster, or too new to join it.
    case version
    /// A port is in use, or the disk is full or read-only. Other data would not help.
    case host
    /// The node's own record of its membership cannot be parsed.
    case damagedRecord
}

/// Why something failed on this machine. People read the text, and decisions depend on the fault.
package struct FailureCause: Codable, Hashable, Sendable, ExpressibleByStringInterpolation {
    package let text: String
    package let fault: DatastoreFault?

    package init(_ text: String, fault: DatastoreFault? = nil) {
        self.text = text
        self.fault = fault
    }

    package init(stringLiteral text: String) { self.init(text) }
}
