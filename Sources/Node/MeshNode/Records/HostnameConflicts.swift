import Membership
import MeshBase

/// The findings about machines that request one hostname. All but its holder get a generated name.
struct HostnameConflicts {
    private let machines: MachineDirectory
    private let names: [NodeID: String]

    /// More would hide the other findings.
    private static let reportedNewcomers: Int = 10

    init(_ machines: MachineDirectory) {
        self.machines = machines
        names = machines.hostnames
    }

    /// A conflict is a problem only on the renamed machines, unless their release resolves it by
    /// another rule.
    ///
    /// - Parameter mayBeGone: whether a member's liveness is not known yet.
    func ownFinding(mayBeGone: (NodeID) -> Bool, rename: (Remedy.Machine) -> Remedy.Action)
        -> Diagnostic?
    {
        let (node, hostname) = (machines.id, machines.settings.hostname)
        if let holder = holder(of: hostname), let member = machines.members[holder] {
            let isReplaced = Succession(machines).predecessors(of: node).contains(holder)
            // A replacement must not be advised to give up its predecessor's name.
            if member.mayBePresent && mayBeGone(holder) || isReplaced && !member.isPresent {
                return Diagnostic(
                    .duplicateHostname, .starting,
                    "checking whether the other machine with the hostname \(hostname) is still running"
                )
            }
            if !member.isPresent {
                return Diagnostic(
                    .duplicateHostname, .problem,
                    "the hostname \(hostname) belongs to the offline machine \(holder.short), so the "
                        + "mesh assigned \(named(node).name) to this machine",
                    remedy: Remedy(replacing: holder, with: node, "this machine")
                        .or(rename(named(node))))
            }
        }
        let wanted = hostname.lowercased()
        let others = machines.members.filter {
            $1.isPresent && $1.record?.hostname.lowercased() == wanted
        }.keys.sorted()
        let renamed = ([node] + others).map(named).filter { $0.name.lowercased() != wanted }
        guard !others.isEmpty, let first = renamed.first else { return nil }
        let reportsItself = first.id.flatMap { machines.members[$0]?.facts[.hostnameClaim] } != nil
        return Diagnostic(
            .duplicateHostname, reportsItself ? .note : .problem,
            "\(others.count + 1) nodes use the hostname \(hostname), so the mesh assigned "
                + renamed.names(joinedBy: "and")
                + (first.id == node ? "" : ", and this machine keeps its name"),
            remedy: Remedy(rename(first)))
    }

    /// The members that request an offline machine's hostname. The admin key is rarely on those.
    var newcomerFindings: [Diagnostic] {
        newcomers.map { node, holder in
            Diagnostic(
                .duplicateHostname, .note,
                "\(named(node).name) requests the hostname \(named(holder).name), which belongs to "
                    + "the offline machine \(holder.short)",
                remedy: Remedy(replacing: holder, with: node, named(node).name))
        }
    }

    /// Puts the hand-over to a newcomer before a plain `forget`, after which its groups would be lost.
    func offeringReplacement(in remedy: Remedy) -> Remedy {
        let isOffered = remedy.steps.contains {
            if case .run(.forget(_, _?), _) = $0.action { true } else { false }
        }
        guard !isOffered else { return remedy }
        var result = remedy
        result.steps = remedy.steps.flatMap { step -> [Remedy.Step] in
            guard case .run(.forget(let former, nil), _) = step.action else { return [step] }
            return newcomers.filter { $0.holder == former.id }.flatMap { node, holder in
                Remedy(replacing: holder, with: node, named(node).name).steps
            } + [step]
        }
        return result
    }

    private var newcomers: [(node: NodeID, holder: NodeID)] {
        let renamed = machines.members.filter {
            $1.isPresent && $1.record?.hostname != names[$0]
        }.keys.sorted()
        guard !renamed.isEmpty else { return [] }
        let succession = Succession(machines)
        return renamed.prefix(Self.reportedNewcomers).compactMap { node in
            guard let hostname = machines.members[node]?.record?.hostname,
                let holder = holder(of: hostname), machines.members[holder]?.isPresent == false,
                !succession.predecessors(of: node).contains(holder)
            else { return nil }
            return (node, holder)
        }
    }

    private func holder(of hostname: String) -> NodeID? {
        let wanted = hostname.lowercased()
        return names.first { $1.lowercased() == wanted }?.key
    }

    private func named(_ node: NodeID) -> Remedy.Machine {
        Remedy.Machine(node, name: names[node] ?? node.short)
    }
}

extension Remedy {
    /// The command has full IDs, because any member can choose a hostname or a prefix of its ID.
    init(replacing former: NodeID, with successor: NodeID, _ label: String) {
        self.init(
            .run(.forget(Machine(former, name: "\(former)"), replacement: successor), on: .admin),
            "if \(former.short) is gone and \(label) replaces it")
    }
}
