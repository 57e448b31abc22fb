import AdminLog
import Cryptography
import MeshBase
import StateComparison
import Testing

let meshID = [UInt8](repeating: 7, count: 16)
let noon = WallTime(seconds: 1_800_000_000)
let root = key("root")
let adminX = key("x")
let adminY = key("y")

func secret(_ name: String) -> SecretBytes { SecretBytes(sha256(Array(name.utf8))) }
func key(_ name: String) -> SigningKey { SigningKey(seed: secret(name)) }
/// The ID of a node that never signs.
func node(_ name: String) -> NodeID { NodeID(sha256(Array(name.utf8))) }

func sign(_ body: AdminBody, by key: SigningKey, second: Int = 0) throws -> AdminEntry {
    try AdminEntry(body, key: key, meshID: meshID, date: WallTime(seconds: Int64(second)))
}

/// A node's log with its disk.
struct Site {
    let configuration: AdminLogConfiguration
    var log: AdminLogInstance
    var file: [UInt8] = []
    var savedSecret: SecretBytes?
    var raised: [AdminAlarm] = []
    var outbox: [(body: [UInt8], to: NodeID)] = []
    var bytesWritten = 0
    var now = BootInstant.zero

    init(owner: NodeID? = nil, invitationOwner: NodeID? = nil) {
        configuration = AdminLogConfiguration(
            meshID: meshID, root: root.publicKey, owner: owner, invitationOwner: invitationOwner)
        log = AdminLogInstance(configuration)
    }

    var state: AdminState { log.state }

    var snapshot: StateSnapshot { StateSnapshot(log) }

    func restarted(owner: NodeID? = nil) throws -> Site {
        var site = Site(owner: owner)
        site.log = try AdminLogInstance(site.configuration, restoring: file, secret: savedSecret)
        (site.file, site.savedSecret) = (file, savedSecret)
        return site
    }

    func signer(_ key: SigningKey) -> AdminSigner {
        AdminSigner(key: key, meshID: meshID, state: state, now: noon)
    }

    @discardableResult
    mutating func step<Result>(
        _ body: (inout AdminLogInstance, BootInstant, inout [AdminLogAction]) -> Result
    ) -> Result {
        var actions: [AdminLogAction] = []
        let result = body(&log, now, &actions)
        for action in actions {
            switch action {
            case .append(let bytes):
                file += bytes
                bytesWritten += bytes.count
            case .rewrite(let bytes):
                file = bytes
                bytesWritten += bytes.count
            case .saveSecret(let secret): savedSecret = secret
            case .alarm(let alarm): raised.append(alarm)
            case .send(let body, let peer): outbox.append((body, peer))
            case .changed, .synchronized: break
            }
        }
        return result
    }

    @discardableResult
    mutating func merge(_ entries: [AdminEntry]) -> AdminImport {
        step { $0.merge(entries, at: $1, into: &$2) }
    }

    /// Runs a command that must succeed.
    @discardableResult
    mutating func run(
        as key: SigningKey = root, _ build: (AdminSigner) throws -> AdminCommand
    ) throws -> [AdminEntry] {
        let command = try build(signer(key))
        #expect(step { $0.submit(command, at: $1, into: &$2) }.rejected == [:])
        return command.entries
    }

    mutating func sponsor(
        _ node: NodeID, issuer: NodeID, as key: SigningKey, at wall: WallTime = noon
    ) -> JoinDecision {
        step {
            $0.sponsor(node, issuer: issuer, key: key, at: Now(boot: $1, wall: wall), into: &$2)
        }
    }

    /// Expects that `entry` is rejected for `reason` and leaves no trace.
    mutating func expectRejection(
        of entry: AdminEntry, _ reason: AdminRejection,
        at location: SourceLocation = #_sourceLocation
    ) {
        let before = (snapshot, file)
        #expect(merge([entry]).rejected == [entry.hash: reason], sourceLocation: location)
        #expect(before == (snapshot, file), sourceLocation: location)
    }
}

extension JoinDecision {
    var isGranted: Bool { if case .granted = self { true } else { false } }
}
