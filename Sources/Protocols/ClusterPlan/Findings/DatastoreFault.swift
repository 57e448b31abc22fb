/// A cause of a datastore failure that has its own remedy.
package enum DatastoreFault {
    /// The database or the write-ahead log cannot be read.
    case damagedData
    /// etcd's user authentication is enabled, and the node has no etcd user.
    case authentication
    /// This machine's certificate or key cannot be loaded.
    case credentials
    /// The installed etcd is older than the cluster, or too new to join it.
    case version
    /// A port is in use, or the disk is full or read-only. Other data would not help.
    case host
    case paused
    /// The node's own record of its membership cannot be parsed.
    case damagedRecord

    package static let pauseText: String = "an operator paused the datastore"
    package static let damagedRecordText: String = "the cluster record on disk is damaged"

    /// Classifies the datastore's error message; `nil` if the cause is not recognized.
    init?(message: String) {
        guard !message.isEmpty else { return nil }
        // Go writes system errors in lowercase, but the C library capitalizes the node's own.
        let message = message.lowercased()
        if message.hasPrefix(Self.pauseText) {
            self = .paused
        } else if message == Self.damagedRecordText {
            self = .damagedRecord
        } else if Self.authenticationErrors.contains(where: { message.contains($0) }) {
            self = .authentication
        } else if message.contains("the client certificate or its key is not valid") {
            self = .credentials
        } else if Self.versionErrors.contains(where: { message.contains($0) }) {
            self = .version
        } else if Self.hostErrors.contains(where: { message.contains($0) }) {
            self = .host
        } else if Self.damageErrors.contains(where: { message.contains($0) }) {
            self = .damagedData
        } else {
            return nil
        }
    }

    private static let authenticationErrors: [String] = [
        "etcdserver: permission denied", "etcdserver: user name is empty",
        "etcdserver: user name not found",
    ]

    private static let versionErrors: [String] = [
        "invalid downgrade", "cluster cannot be downgraded",
        "incompatible with current running cluster",
    ]

    private static let hostErrors: [String] = [
        "address already in use", "no space left on device", "read-only file system",
        "disk quota exceeded",
    ]

    private static let damageErrors: [String] = [
        "panic:", "invalid database", "checksum error", "crc mismatch", "corrupt",
        "failed to open database", "failed to recover v3 backend",
        // The errors of etcd's log reader and its decoder, but not a path that ends in /wal.
        ": wal: ", ": proto: ",
    ]
}
