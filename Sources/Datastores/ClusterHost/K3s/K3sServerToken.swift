import ClusterModel
import Glibc
import LinuxIO
import MeshBase

/// The server token in the file that K3s starts with, which must follow `k3s token rotate`.
///
/// That command rewrites K3s' own token file on one server and re-encrypts the CA keys in etcd.
/// A server then starts only with the token that its own copy of etcd's data was encrypted with.
/// So a candidate, whether from K3s' file or from another server, is adopted only when that copy
/// shows it to be newer. This also rules out the token of a failed rotation, which K3s writes to
/// its file too (K3s v1.34, `tokenRotate` in pkg/server/handlers/token.go).
final class K3sServerToken {
    private let k3s: K3sSettings
    let file: String
    /// Tokens from other servers, newest last. The senders repeat them, so memory is enough.
    private var received: [String] = []
    /// When to search the database again for the candidates that were rejected last.
    private var retry: (candidates: Set<String>, at: BootInstant, backoff: Duration)?

    /// More than the number of servers.
    private static let receivedLimit = 8
    /// A search reads the whole database, and K3s' file keeps the previous token until K3s restarts.
    private static let retryRange = Duration.seconds(1)...Duration.seconds(600)
    private static let chunkSize = 1 << 20

    /// - Parameter directory: `state-dir/cluster`.
    init(k3s: K3sSettings, directory: String) {
        self.k3s = k3s
        file = directory + "/server-token"
    }

    /// Snapshots from before the rotation need the token in this file.
    private var previousFile: String { file + ".previous" }

    /// The secret, if this server has followed a rotation.
    var rotated: String? { fileExists(previousFile) ? secret(in: file) : nil }

    func receive(_ secret: String) {
        guard isValid(secret), !received.contains(secret) else { return }
        received = (received + [secret]).suffix(K3sServerToken.receivedLimit)
    }

    /// Adopts the newest token.
    ///
    /// - Parameter isStarting: whether K3s is about to start, so that the search cannot wait.
    /// - Returns: whether the token changed.
    func adoptNewest(isStarting: Bool) throws(HostFailure) -> Bool {
        guard let current = secret(in: file) else { return false }
        let candidates = Set(received + [secret(in: k3s.serverToken)].compactMap { $0 })
            .subtracting([current])
        let now = SystemClock.boot()
        let last = retry?.candidates == candidates ? retry : nil
        guard !candidates.isEmpty, isStarting || last.map({ $0.at <= now }) ?? true else {
            return false
        }
        let range = K3sServerToken.retryRange
        let backoff = last.map { min($0.backoff * 2, range.upperBound) } ?? range.lowerBound
        retry = (candidates, now + backoff, backoff)
        let revisions = creationRevisions(
            of: candidates.union([current]), in: k3s.serverDirectory + "/db/etcd/member/snap/db")
        guard let newest = revisions.max(by: { $0.value < $1.value }),
            newest.value > revisions[current] ?? 0
        else { return false }
        let text = try readText(file)
        var token = K3sToken(String(text.prefix { !$0.isWhitespace }))
        token?.secret = newest.key
        try writeFile(previousFile, Array(text.utf8))
        try writeFile(file, Array(((token?.text ?? newest.key) + "\n").utf8))
        return true
    }

    /// Lets K3s start although its agent token is not the one in the datastore, as after an
    /// adoption. K3s exits if its password file differs from the datastore's and is newer. It
    /// replaces an older one, and then applies the configured tokens again
    /// (`ReconcileBootstrapData` in pkg/cluster/bootstrap.go).
    func backdatePasswordFile() {
        _ = utimes(k3s.serverDirectory + "/cred/passwd", [timeval(), timeval()])
    }

    /// Whether a snapshot was taken before the token was rotated.
    func isOutdated(snapshot: String) -> Bool {
        rotated.map { creationRevisions(of: [$0], in: snapshot).isEmpty } ?? false
    }

    /// Whether the CA keys in a snapshot are encrypted with this token.
    func opens(snapshot: String) -> Bool {
        secret(in: file).map { !creationRevisions(of: [$0], in: snapshot).isEmpty } ?? false
    }

    /// Reads the secret from a token file. In a full token, the secret is the last part.
    static func readSecret(in path: String) throws(HostFailure) -> String {
        let text = try readWord(path)
        return K3sToken(text)?.secret ?? text
    }

    private func secret(in path: String) -> String? {
        (try? Self.readSecret(in: path)).flatMap { isValid($0) ? $0 : nil }
    }

    /// A secret becomes a line in a file and a field in a join grant.
    private func isValid(_ secret: String) -> Bool {
        (1...K3sSecrets.secretLimit).contains(secret.utf8.count)
            && secret.utf8.allSatisfy { $0 > 32 && $0 < 127 }
    }

    /// Searches etcd's database file, which works whether or not etcd runs. Superseded records may
    /// still be in the file, but have lower revisions.
    private func creationRevisions(of secrets: Set<String>, in database: String) -> [String: UInt64]
    {
        let descriptor = open(database, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return [:] }
        defer { close(descriptor) }
        let keys = secrets.map { ($0, K3sBootstrapKey(secret: $0).prefix) }
        // Chunks overlap, so that one of them holds the whole start of a record.
        let overlap = (keys.first?.1.count ?? 0) + K3sBootstrapKey.revisionSize
        var buffer = makeReadBuffer(count: K3sServerToken.chunkSize + overlap)
        var revisions: [String: UInt64] = [:]
        for start in stride(from: 0, to: Int.max, by: K3sServerToken.chunkSize) {
            let count = buffer.withUnsafeMutableBytes {
                pread(descriptor, $0.baseAddress, $0.count, start)
            }
            // A partial search could miss the current token.
            guard count >= 0 else { return [:] }
            guard count > 0 else { break }
            let chunk = Array(buffer.prefix(count))
            for (secret, prefix) in keys {
                for offset in offsets(of: prefix, in: chunk) {
                    let found = K3sBootstrapKey.revision(in: chunk.dropFirst(offset + prefix.count))
                    revisions[secret] = max(revisions[secret] ?? 0, found ?? 0)
                }
            }
        }
        return revisions
    }
}
