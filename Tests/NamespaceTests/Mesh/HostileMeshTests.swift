import Foundation
import Glibc
import Prerequisites
import Testing

/// Honest machines on one LAN with an attacker. HOSTILE_MACHINES, HOSTILE_SECONDS and
/// HOSTILE_IDENTITIES scale the test up (docs/development/campaigns.md). HOSTILE_HARMS=lies,answers
/// selects attacks.
///
///     n1    n2    ...    nN     harm      192.168.60.1 ... .N, .N+1
///      \     \     |     /      /
///       +-----+--switch-+------+
@Suite("Mesh under attack", .needsLab)
struct HostileMeshTests {
    @Test(
        "Nodes keep their addresses, names and connectivity under each attack",
        arguments: MeshAttack.wanted) func meshWithstandsAttack(_ harm: MeshAttack) async throws
    {
        try await withMeshUnderAttack { mesh in
            try await mesh.expectNothingLost(to: [harm])
        }
    }

    /// 256 descriptors, 64 MB of memory, and a disk that is full.
    @Test("Nodes with few descriptors, little memory and a full disk withstand attacks")
    func constrainedNodesWithstandAttacks() async throws {
        try await withMeshUnderAttack(isResourceLimited: true) { mesh in
            for (machine, process) in zip(mesh.machines, mesh.processes) {
                try machine.fillStateDisk(of: process)
            }
            try await mesh.expectNothingLost(to: [.lies, .identities, .repetitions, .answers])
        }
    }
}

/// The state that an honest node must keep.
private struct NodeBaseline: Equatable {
    var own: MeshStatus.Node
    var addresses: [String: String?]
}

private struct MeshUnderAttack {
    let hub: LabHost
    let machines: [MeshMachine]
    let processes: [LabProcess]
    let attackerMachine: MeshMachine

    func expectNothingLost(to harms: [MeshAttack]) async throws {
        let before = try await standing()
        let memory = try processes.map { try residentKiB($0, "RssAnon") }
        let written = processes.map(bytesWritten)

        let seconds = setting("HOSTILE_SECONDS", default: 10)
        var running: [LabProcess] = []
        for harm in harms {
            running += try await harm.begin(by: attackerMachine, against: machines, on: hub)
        }
        try await Task.sleep(for: .seconds(seconds))
        for process in running {
            #expect(process.exitCode == nil, "\(process.output.suffix(500))")
        }

        for (machine, process) in zip(machines, processes) {
            #expect(process.exitCode == nil, "\(machine.name)\n\(process.output)")
            for other in machines where other.name != machine.name {
                try await machine.waitForPeer(other, "alive")
            }
            try await machine.reaches(machines[machine.name == "n1" ? 1 : 0])
        }
        #expect(try await standing() == before)
        for (index, process) in processes.enumerated() {
            let growth = try residentKiB(process, "RssAnon") - memory[index]
            let disk = bytesWritten(process) - written[index]
            print(
                "measured: \(harms.map(\.rawValue)) for \(seconds) s: \(machines[index].name) grew"
                    + " by \(growth) KiB, wrote \(disk) bytes")
            #expect(growth < 16 << 10)
            #expect(disk < 50 << 20)
        }
    }

    private func standing() async throws -> [NodeBaseline] {
        var result: [NodeBaseline] = []
        for machine in machines {
            let status = try await machine.status()
            let server = try #require(status.node.ipv4)
            var addresses: [String: String?] = [:]
            for other in machines {
                let answer = try await machine.resolve(
                    "\(other.name).lab.internal", "A", at: server)
                addresses[other.name] = answer.data.first
            }
            result.append(NodeBaseline(own: status.node.own, addresses: addresses))
        }
        return result
    }
}

/// Returns the bytes that the process has written to disk (proc_pid_io(5)).
func bytesWritten(_ process: LabProcess) -> Int {
    let text = Lab.contents(of: "/proc/\(process.identifier)/io") ?? ""
    let line = text.split(separator: "\n").first { $0.hasPrefix("write_bytes:") }
    return line?.split(separator: " ").last.flatMap { Int($0) } ?? 0
}

private func withMeshUnderAttack(
    isResourceLimited: Bool = false, _ body: (MeshUnderAttack) async throws -> Void
) async throws {
    let count = setting("HOSTILE_MACHINES", default: 4)
    try await withMesh(.nodes(2 * count), policy: ["--nodes", "3"]) { lab in
        var machines: [MeshMachine] = []
        for number in 1...count { machines.append(try await lab.machine("n\(number)")) }
        let attackerMachine = try await lab.machine("harm")
        let hub = try await lab.connect(machines + [attackerMachine])
        let options = ["--listen", "7777", "--dns-upstream", "192.168.60.\(count + 1)"]
        let limits =
            try isResourceLimited ? MemoryCgroup(name: lab.lab.unique("m"), bytes: 64 << 20) : nil
        defer { limits?.remove() }
        let processes = try machines.map { machine in
            guard let limits else { return try machine.start(options) }
            return try machine.startResourceLimited(options, limits)
        }
        for (machine, process) in zip(machines, processes) { try await machine.answers(process) }
        for machine in machines {
            for other in machines where other.name != machine.name {
                try await machine.waitForPeer(other, "alive")
            }
        }
        try await body(
            MeshUnderAttack(
                hub: hub, machines: machines, processes: processes, attackerMachine: attackerMachine
            ))
        for process in processes {
            process.send(SIGKILL)
            try await process.end(within: waitLimit)
        }
    }
}
