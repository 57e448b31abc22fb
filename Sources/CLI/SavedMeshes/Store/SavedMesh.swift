import JSONCoding
import ClusterHost
import Daemon
import Glibc
import HTTPAPI
import MeshBase
import MeshNode
import ProcessSupport

/// A private directory with a mesh's credential, and the options and state of this machine's node.
package struct SavedMesh: Hashable, Sendable {
    package let name: String
    package let directory: String

    package var tokenFile: String { "\(directory)/token" }
    var configFile: String { "\(directory)/config.yaml" }
    var stateDirectory: String { "\(directory)/state" }
    var socket: String { "\(directory)/api.sock" }
    var logFile: String { "\(directory)/node.log" }
    private var recordFile: String { "\(directory)/record.json" }

    /// Every command that uses the node holds this lock in shared mode.
    func usersLock() throws(CommandFailure) -> FileLock { try FileLock("\(directory)/users.lock") }
    /// The node holds this lock while it runs.
    func nodeLock() throws(CommandFailure) -> FileLock { try FileLock("\(directory)/node.lock") }

    func token() throws(CommandFailure) -> NetworkToken {
        guard let token = try? parseToken(inFile: tokenFile, path: "") else {
            throw damaged(
                "\(tokenFile) is not a readable token",
                fix: "run `edgevpn-swift mesh add \(name) --token-file FILE`")
        }
        return token
    }

    /// Without a hub, a visit begins when the site next polls the DHT.
    func defaultTimeout() throws(CommandFailure) -> Duration {
        let token = try token()
        return .seconds(token.dht == .public && token.peerHints.isEmpty ? 60 : 15)
    }

    package func record() throws(CommandFailure) -> MeshRecord {
        guard access(recordFile, F_OK) == 0 || errno != ENOENT else { return MeshRecord() }
        guard let bytes = try? readFile(recordFile, limit: 1 << 20),
            let record = try? decodeJSON(MeshRecord.self, from: bytes)
        else {
            throw damaged(
                "\(recordFile) is unreadable",
                fix: "delete that file, and repeat the changes that were outstanding")
        }
        return record
    }

    package func update(_ change: (inout MeshRecord) -> Void) throws {
        try write(to: recordFile) {
            var record = try record()
            change(&record)
            return try encodeJSON(record, pretty: true)
        }
    }

    /// Replaces a file durably. Only one command at a time computes and writes its contents.
    func write(to path: String, mode: mode_t = 0o600, contents: () throws -> [UInt8]) throws {
        let lock = try FileLock("\(directory)/files.lock")
        lock.lock()
        defer { lock.unlock() }
        do {
            try updateFile(path, contents())
        } catch let error as HostFailure {
            throw CommandFailure.operating("\(error)", fix: "check the free disk space")
        }
        chmod(path, mode)
    }

    /// Without its state, the node would join as a new machine that has no grants.
    func requireIntact() throws(CommandFailure) {
        _ = try token()
        if try record().hasJoined, !hasState {
            throw damaged(
                "\(stateDirectory) is missing or empty",
                fix: "restore it, or join with a new identity by running `\(rejoinCommand)`")
        }
    }

    var hasState: Bool { !directoryEntries(stateDirectory).isEmpty }
    private var rejoinCommand: String { "edgevpn-swift mesh add \(name)" }

    /// The node's advice to move damaged state away is only half of the fix for a saved mesh.
    package func startFailure(inLog log: String) -> String {
        errorSummary(log).replacing(".damaged`", with: ".damaged && \(rejoinCommand)`")
    }

    private func damaged(_ cause: String, fix: String) -> CommandFailure {
        .operating("the saved mesh is damaged: \(cause)", fix: fix)
    }
}
