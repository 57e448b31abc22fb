import MeshBase
import NetAddress
import WireGuard

/// Checks whether UDP GSO works on the path to each member. Uses the probes of ``PathMTUProber``, to
/// which every release responds.
struct SegmentationProber: Sendable {
    /// The size of a probe while the path MTU is unknown.
    private let full: Int
    /// A lower bound on the deadlines of the members' checks.
    private(set) var deadline: BootInstant?

    init(mtu: Int) {
        full = min(mtu, ControlFrame.probeBodyLimit) + SessionHandle.overhead
    }

    /// Handles a report of bulk traffic to a member.
    mutating func bulkSent(
        to member: NodeID, in known: inout MemberTable, _ context: inout StepContext
    ) {
        guard let found = known[member], found.sending != nil, found.reassemblesFragments
        else { return }
        var results: [SegmentationAction] = []
        known[member]?.segmentation.bulkSent(at: context.now.boot, into: &results)
        apply(results, to: member, in: &known, &context)
    }

    mutating func receive(
        answerTo number: UInt32, from member: NodeID, in known: inout MemberTable,
        _ context: inout StepContext
    ) {
        var results: [SegmentationAction] = []
        known[member]?.segmentation.receive(
            answerTo: number, at: context.now.boot, into: &results)
        apply(results, to: member, in: &known, &context)
    }

    mutating func runTimers(in known: inout MemberTable, _ context: inout StepContext) {
        let now = context.now.boot
        guard let due = deadline, due <= now else { return }
        deadline = nil
        for (member, found) in known.all.sorted(by: { $0.key < $1.key }) {
            guard let due = found.segmentation.deadline else { continue }
            guard due <= now else {
                deadline = earlier(deadline, due)
                continue
            }
            var results: [SegmentationAction] = []
            known[member]?.segmentation.timeout(at: now, into: &results)
            apply(results, to: member, in: &known, &context)
        }
    }

    private mutating func apply(
        _ results: [SegmentationAction], to member: NodeID, in known: inout MemberTable,
        _ context: inout StepContext
    ) {
        for result in results {
            switch result {
            case .probe(let first, let isBatched):
                probe(member, first: first, isBatched: isBatched, in: &known, &context)
            case .changed:
                logChange(of: member, in: known, &context)
            }
        }
        deadline = earlier(deadline, known[member]?.segmentation.deadline)
    }

    private func probe(
        _ member: NodeID, first: UInt32, isBatched: Bool, in known: inout MemberTable,
        _ context: inout StepContext
    ) {
        let size = known[member]?.pathMTU?.limit ?? full
        let probes = (0..<UInt32(SegmentationCheck.runLength)).compactMap {
            known.pathProbe(to: member, size: size, number: first &+ $0, &context)
        }
        guard let endpoint = probes.first?.endpoint else { return }
        if isBatched {
            context.emit(.sendSegmented(probes.map(\.datagram), to: endpoint))
        } else {
            for probe in probes { context.emit(.send(probe.datagram, to: endpoint)) }
        }
    }

    private func logChange(of member: NodeID, in known: MemberTable, _ context: inout StepContext) {
        let name = known.all.label(of: member)
        if known[member]?.segmentation.isUsable == true {
            context.log(
                .notice, "re-enabled UDP GSO for member \(name): packets arrive intact")
        } else {
            context.log(
                .warning,
                "disabled UDP GSO (UDP_SEGMENT) for member \(name): coalesced packets do "
                    + "not arrive intact, because of a bug in this machine's kernel or "
                    + "network card")
        }
    }
}

/// A guest cannot respond to probes. The fault is in the sender, so the members' checks count for guests.
extension [NodeID: Member] {
    /// The member to probe during bulk traffic to a guest.
    var segmentationWitness: NodeID? {
        filter { $1.sending != nil && $1.state == .alive && $1.endpoint?.isVirtual == false }.keys
            .min()
    }

    package var provesSegmentation: Bool {
        values.contains { $0.segmentation.verdict == .usable }
            && values.allSatisfy(\.segmentation.isUsable)
    }
}
