import ClusterModel
import MeshBase

extension K3sDriver {
    var takeover: K3sTakeover? { K3sTakeover(k3s: k3s, directory: directory) }

    func load(_ seed: BackupSeed, _ record: HostRecord) throws(HostFailure) {
        try discardAttempt()
        var settings: [String]?
        if seed.has("settings") {
            settings = try K3sSharedSettings(k3s: k3s, directory: seed.path).lines()
        }
        try prepare(
            record, secret: try K3sServerToken.readSecret(in: seed.file("server-token")),
            agentSecret: try Self.agentSecret(in: seed.file("agent-token")),
            settings: settings)
        // A restore ignores `token-file` when it looks for a token (pkg/cli/server/server.go).
        try seed.install("server-token", at: k3s.serverToken)
        try K3sRestore(k3s: k3s, directory: directory, interrupt: interrupt).resetNewData(
            to: seed.snapshot)
    }

    /// Works on a copy, so that the operator can go back. K3s moves SQLite data into etcd at its
    /// first start with `cluster-init`.
    func loadAdoptedData(_ record: HostRecord) throws(HostFailure) {
        guard let source = takeover?.previousData else {
            throw HostFailure("the data of the adopted K3s is missing")
        }
        try discardAttempt()
        try prepare(
            record, secret: try K3sServerToken.readSecret(in: source + "/token"),
            agentSecret: try Self.agentSecret(in: source + "/agent-token"), settings: nil)
        let usesEtcd = fileExists(source + "/db/etcd/member/wal")
        try makeDirectories(k3s.serverDirectory)
        try makeDirectory(k3s.serverDirectory + "/db")
        let databases = usesEtcd ? ["db/etcd"] : ["db/state.db", "db/state.db-wal"]
        for name in ["tls", "cred", "token"] + databases where fileExists("\(source)/\(name)") {
            try copyRecursively("\(source)/\(name)", to: "\(k3s.serverDirectory)/\(name)")
        }
        guard usesEtcd else { return }
        try K3sRestore(k3s: k3s, directory: directory, interrupt: interrupt).resetNewData(to: nil)
    }

    /// K3s moves keys from SQLite to etcd without their TTL (pkg/etcd/etcd.go), so the server's previous
    /// address would remain an endpoint of the `kubernetes` Service.
    func removeStaleEndpoints(_ record: HostRecord) throws(HostFailure) {
        guard !hasRemovedStaleEndpoints, record.phase == .server,
            fileExists(k3s.serverDirectory + "/db/state.db.migrated")
        else { return }
        try etcd?.client.removeKeysWithoutLease(in: "/registry/masterleases", at: record.address)
        hasRemovedStaleEndpoints = true
    }

    /// A new secret in place of an unreadable one would lock the cluster's agents out.
    private static func agentSecret(in file: String) throws(HostFailure) -> String? {
        fileExists(file) ? try K3sServerToken.readSecret(in: file) : nil
    }

    /// An interrupted attempt has left nothing but a copy.
    private func discardAttempt() throws(HostFailure) {
        for name in ["db", "tls", "cred", "token"] { removeTree("\(k3s.serverDirectory)/\(name)") }
    }

    /// - Parameter settings: `nil` for the operator's, with the pod network that K3s has by default.
    private func prepare(
        _ record: HostRecord, secret: String, agentSecret: String?, settings: [String]?
    )
        throws(HostFailure)
    {
        // The servers' own configuration file can have shared settings too.
        try roleSettings.choose(record.role)
        let lines =
            if let settings { settings } else { try sharedSettings.configured(routesPods: false) }
        try store(secret: secret, agentSecret: agentSecret, settings: lines)
        try configure(record, servers: [])
    }
}
