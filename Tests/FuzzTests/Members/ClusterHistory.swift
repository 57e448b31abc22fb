import Bootstrap
import Cryptography
import FuzzInput
import Ledger
import MeshBase
import MeshNode
import Voting

/// Fuzzes a node at any point in a cluster's lifecycle with recorded messages from voters, servers
/// and agents, which are mutated, reordered and re-signed. The first byte selects the starting
/// point.
///
/// The node must keep running, become idle, and restart from its stored state.
package func fuzzCluster(_ input: [UInt8]) {
    guard let moment = input.first else { return }
    let starts = ClusterRecording.shared.starts
    var history = ClusterHistory(starts[Int(moment) % starts.count])
    for step in Step.all(in: input.dropFirst(), shorterThan: 16) { history.play(step) }
    history.finish()
}

/// The libFuzzer entry point that `.scripts/fuzz` links.
@_cdecl("fuzz_cluster")
package func fuzzOneCluster(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> Int32 {
    fuzzCluster(Array(UnsafeBufferPointer(start: bytes, count: count)))
    return 0
}

private struct ClusterHistory {
    private let recording = ClusterRecording.shared
    private var machine: Machine
    private var future: ArraySlice<(input: NodeInput, now: Now)>
    private let others: [NodeIdentity]
    /// Higher than any version in the recording.
    private var version: OwnerVersion = 1 << 32

    init(_ start: ClusterRecording.Start) {
        future = recording.inputs[start.machine][start.position...]
        machine = Machine(start.node, disk: start.disk, at: future[start.position].now)
        others = recording.identities.filter { $0.node != start.node.configuration.identity.node }
    }

    mutating func play(_ step: Step) {
        let sender = others[Int(step.kind >> 4) % others.count]
        switch step.kind % 16 {
        case 0, 1:
            for _ in 0...step.number % 16 { if let input = next() { machine.receive(input) } }
        case 2...5: editNextInput(step)
        case 6...9: say(step.choice(of: recording.frames), editedBy: step, as: sender)
        case 10...12: write(step.choice(of: recording.entries), editedBy: step, as: sender)
        case 13: machine.pass(.milliseconds(Int(step.number) * Int(step.number) * 4))
        case 14: operate(step)
        default: machine.restart()
        }
    }

    mutating func finish() {
        machine.pass(.seconds(1))
        machine.report()
        machine.checkRecords()
    }

    private mutating func next() -> NodeInput? {
        guard let (input, now) = future.popFirst() else { return nil }
        machine.now.boot = max(machine.now.boot, now.boot)
        return input
    }

    private mutating func editNextInput(_ step: Step) {
        guard let input = next() else { return }
        guard case .controlFrame(let bytes, let key, _) = input,
            let frame = try? ControlFrame(decoding: bytes),
            let sender = others.first(where: { $0.staticKey.publicKey == key })
        else {
            machine.receive(input)
            return
        }
        say(frame, editedBy: step, as: sender)
    }

    private mutating func say(_ frame: ControlFrame, editedBy step: Step, as sender: NodeIdentity) {
        var body = step.edit(frame.body)
        if frame.kind == .bootstrapping, let message = try? BootstrapMessage(decoding: body) {
            body = message.encode(meshID: meshID, signer: NodeKeySigner(sender.signingKey))
        }
        send(frame.kind, body, as: sender)
    }

    /// Publishes a mutated `entry` as `sender`. See docs/development/protocols/ledger.md for the
    /// layout.
    private mutating func write(_ entry: LedgerEntry, editedBy step: Step, as sender: NodeIdentity)
    {
        version += 1
        let editsValue = step.kind < 192
        var writer = ByteWriter()
        writer.write(raw: [1, 0])
        writer.write(shortText: entry.bucket)
        writer.write(shortText: entry.key)
        writer.write(sender.node)
        writer.write(version)
        writer.write(long: editsValue ? step.edit(entry.value) : entry.value)
        let fields = editsValue ? writer.bytes : step.edit(writer.bytes)

        var signed = ByteWriter()
        signed.write(shortText: "edgevpn-swift ledger entry 1")
        signed.write(raw: meshID + fields)
        var message = ByteWriter()
        message.write(UInt8(6))
        message.write(long: fields + sender.signingKey.sign(signed.bytes).bytes)
        send(.ledger, message.bytes, as: sender)
    }

    private var meshID: [UInt8] { machine.node.configuration.token.meshID }

    private mutating func send(_ kind: ControlFrame.Kind, _ body: [UInt8], as sender: NodeIdentity)
    {
        let frame = ControlFrame(kind: kind, body: Array(body.prefix(kind.bodyLimit)))
        machine.receive(.controlFrame(frame.encode(), from: sender.staticKey.publicKey))
    }

    private mutating func operate(_ step: Step) {
        let other = machine.node.hostnames[step.choice(of: others).node] ?? ""
        machine.request { node in
            switch step.kind >> 4 {
            case 0: try? node.cluster.execute(.found, &node.context)
            case 1, 2: try? node.cluster.execute(.takeOver, &node.context)
            case 3, 4: try? node.cluster.leave(&node.context)
            case 5, 6: _ = try? node.cluster.remove(other, &node.context)
            default:
                let status = node.cluster.lease(
                    "a", session: UInt64(step.number % 2), isOver: step.number >= 192, &node.context
                )
                _ = node.machines.text(of: status, at: node.context.now.boot)
            }
        }
    }
}
