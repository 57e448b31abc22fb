extension DatastoreFault {
    /// Recognizes an error message of etcd or of the system; `nil` for any other.
    package init?(output: String) {
        // Go writes system errors in lowercase, but the C library capitalizes them.
        let output = output.lowercased()
        let known: [(fault: DatastoreFault, marks: [String])] = [
            (.authentication, Self.authenticationErrors), (.version, Self.versionErrors),
            (.host, Self.hostErrors), (.damagedData, Self.damageErrors),
        ]
        guard let match = known.first(where: { $0.marks.contains { output.contains($0) } }) else {
            return nil
        }
        self = match.fault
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
        // Go's report of a read beyond the end of the mapped database file.
        "fatal error: fault",
        // The errors of etcd's log reader and its decoder, but not a path that ends in /wal.
        ": wal: ", ": proto: ",
    ]
}
