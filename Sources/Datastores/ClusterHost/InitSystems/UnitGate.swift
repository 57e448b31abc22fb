import CProcess
import ClusterModel
import Cryptography
import MeshBase

/// Decides from the files on disk whether K3s may start on this machine. Units run this check
/// before every start, even when the daemon is down. It fails closed; the daemon starts the unit
/// later.
///
/// Every file that it reads is replaced atomically, so it needs no lock.
package enum UnitGate {
    package enum Verdict: Hashable, Sendable {
        case allowed(String)
        case refused(String)
    }

    /// Wraps the command that queries the gate. A gate outlives the binary when a system falls back
    /// to an image without it, and must then let K3s start. The binary may also have moved.
    package static func tolerating(removalOf command: [String]) -> [String] {
        let script =
            #"for gate in "$0" \#(programName); do command -v "$gate" >/dev/null && exec "$gate" "$@"; done; "#
            + #"echo "$0 is not installed, so its start gate is open""#
        return ["/bin/sh", "-c", script] + command
    }

    /// A shell condition that holds unless ``tolerating(removalOf:)`` would open the gate.
    static func isInstalledCondition(_ command: [String]) -> String {
        (command.prefix(1) + [programName]).map { "command -v \($0.shellQuoted) >/dev/null" }
            .joined(separator: " || ")
    }

    private static let programName: String = "edgevpn-swift"

    /// - Parameters:
    ///   - directory: the executor's directory, `state-dir/cluster`.
    ///   - role: the role of the unit that is starting.
    package static func verdict(
        directory: String, k3s: K3sSettings, role: DatastoreRole
    ) -> Verdict {
        let paths = HostPaths(directory: directory)
        let holdsWAL = fileExists(k3s.writeAheadLog)
        let takeover = K3sTakeover(k3s: k3s, directory: directory)
        if takeover.undo.isUnderWay { return .refused(K3sTakeoverUndo.interruption) }
        if takeover.isUnderWay {
            return .refused("the node is taking over the K3s on this machine")
        }
        guard fileExists(paths.record), !takeover.undo.wasDoneByHand else {
            // An earlier release gated such a K3s, which may start before the node removes the gate.
            guard k3s.foreignFiles.isEmpty else {
                return .allowed("this mesh does not manage the K3s on this machine")
            }
            return holdsWAL || fileExists(k3s.sqlite)
                ? .refused(
                    "\(k3s.dataDirectory) contains data of a cluster that this mesh did not "
                        + "bootstrap")
                : .refused("this machine has not been assigned a role yet")
        }
        let record: HostRecord
        do throws(HostFailure) {
            record = try HostRecord(in: directory)
        } catch {
            return .refused(error.description)
        }
        if let pause = DatastorePause(in: directory) { return .refused(pause.reason) }
        if role == .agent {
            return record.phase == .agent
                ? .allowed("this machine is an agent")
                : .refused("this machine is not an agent")
        }
        do throws(HostFailure) {
            try K3sSharedSettings(k3s: k3s, directory: directory).check(record)
        } catch {
            return .refused(error.description)
        }
        let hasPermit = StartPermit(directory: directory).isValid
        switch record.phase {
        case .agent: return .refused("this machine is an agent")
        case .bootstrapping:
            // Without a permit, READY may have been certified for another machine by now.
            return hasPermit
                ? .allowed(
                    "this machine is bootstrapping the cluster (generation "
                        + "\(record.cluster.generation))")
                : .refused("the bootstrap is not certified, and the node has not requested a start")
        case .joining, .server:
            if hasPermit { return .allowed("this machine is joining the cluster") }
            guard holdsWAL else {
                return .refused(
                    "the datastore's data is missing, so starting it would bootstrap a new cluster")
            }
            if fileExists(k3s.tombstone) {
                return .refused("this member was removed; the node will rejoin it to the cluster")
            }
            if record.phase == .server {
                do throws(HostFailure) {
                    try K3sServerCA(try readFile(k3s.authority)).check(record)
                } catch {
                    return .refused(error.description)
                }
                // K3s would overwrite a token that was rotated since the node's last probe.
                let token = K3sServerToken(k3s: k3s, directory: directory)
                do throws(HostFailure) {
                    _ = try token.adoptNewest(isStarting: true)
                } catch {
                    return .refused("\(FindingCode.serverToken.text): \(error)")
                }
                token.backdatePasswordFile()
            }
            return .allowed("this machine is a member of the certified cluster")
        }
    }
}

/// A file with which the daemon authorizes a start. It is valid until a deadline, in this boot
/// only.
struct StartPermit {
    let path: String

    init(directory: String) {
        path = directory + "/permit"
    }

    func issue(until deadline: BootInstant) throws(HostFailure) {
        try writeFile(path, Array("\(bootID) \(deadline.nanoseconds)\n".utf8))
    }

    func withdraw() {
        removeFile(path)
    }

    var isValid: Bool {
        guard let text = try? readText(path) else { return false }
        let words = text.split(whereSeparator: \.isWhitespace)
        guard words.count == 2, let deadline = UInt64(words[1]) else { return false }
        return words[0] == bootID && cprocess_boot_time() < deadline
    }
}
