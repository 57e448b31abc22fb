import Foundation
import Glibc
import Prerequisites
import Testing

/// Attacks on a mesh from its own LAN.
enum MeshAttack: String, CaseIterable, Sendable {
    /// A member that sends false data in every message (``HostileMember``).
    case lies
    /// A member that creates fake identities with the hostnames and addresses of honest nodes.
    case identities
    /// Fake identities that also fill the ledger with records and keep changing them.
    case records
    /// A non-member that replays captured datagrams, some of them corrupted.
    case repetitions
    /// An upstream DNS server that sends corrupted responses.
    case answers

    static var wanted: [MeshAttack] {
        guard let names = ProcessInfo.processInfo.environment["HOSTILE_HARMS"] else {
            return allCases
        }
        return names.split(separator: ",").map { name in
            // Otherwise a misspelled name would run nothing and pass.
            guard let harm = MeshAttack(rawValue: String(name)) else {
                fatalError("HOSTILE_HARMS: there is no \(name)")
            }
            return harm
        }
    }

    /// Starts the attack and returns its processes, which run until the lab is removed.
    func begin(
        by attackerMachine: MeshMachine, against machines: [MeshMachine], on hub: LabHost
    ) async throws -> [LabProcess] {
        switch self {
        case .lies: return [try await member(attackerMachine, machines, port: 7777, [])]
        case .identities, .records:
            let count = setting("HOSTILE_IDENTITIES", default: 200)
            let environment = ["PRETENDERS=\(count)"] + (self == .records ? ["PUBLISHING=1"] : [])
            return [try await member(attackerMachine, machines, port: 7778, environment)]
        case .repetitions: return try await repeatDatagrams(to: machines, on: hub)
        case .answers: return try await answer(for: attackerMachine, questionsOf: machines)
        }
    }

    private func member(
        _ attackerMachine: MeshMachine, _ machines: [MeshMachine], port: Int,
        _ environment: [String]
    ) async throws -> LabProcess {
        let own = "192.168.60.\(machines.count + 1):\(port)"
        let process = try attackerMachine.host.start(
            ["env"] + environment
                + [try Lab.helper("HostileMember"), attackerMachine.tokenPath, "harm\(port)", own]
                + (1...machines.count).map { "192.168.60.\($0):7777" })
        try await process.waitForOutput(" \(machines.count) members")
        return process
    }

    /// Captures the switch's traffic to the machines for five seconds, then replays it
    /// continuously.
    private func repeatDatagrams(
        to machines: [MeshMachine], on hub: LabHost
    ) async throws -> [LabProcess] {
        let script = try hub.lab.file("repetitions.py", MeshAttack.repeatingProgram)
        let ports = machines.indices.map { "port\($0)" }
        let process = try hub.start(["/usr/bin/python3", script] + ports)
        try await process.waitForOutput("repeated 1000")
        return [process]
    }

    /// Corrupts or truncates a third of the datagrams, over IPv4 or IPv6. Lengths and checksums are
    /// recomputed, since checksum offload leaves the captured ones incomplete.
    private static let repeatingProgram = """
        import random, socket, struct, sys, time
        def checksum(data):
            return struct.pack(">H", 0xFFFF - int.from_bytes(data + bytes(len(data) % 2), "big") % 0xFFFF)
        def framed(head, data):
            head = bytearray(head)
            head[-4:] = struct.pack(">HH", 8 + len(data), 0)
            if len(head) == 42:
                head[16:18] = struct.pack(">H", 28 + len(data))
                head[24:26] = checksum(head[14:24] + head[26:34])
            else:
                head[18:20] = head[58:60]
                head[60:] = checksum(bytes([0, 17]) + head[18:20] + head[22:] + data)
            return head + data
        random.seed(7)
        recorded, ports = [], []
        for name in sys.argv[1:]:
            port = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
            port.bind((name, 3))
            port.settimeout(0.01)
            ports.append(port)
        end = time.monotonic() + 5
        while time.monotonic() < end or not recorded:
            for port in ports:
                try:
                    frame, (_, _, direction, _, _) = port.recvfrom(4096)
                except TimeoutError:
                    continue
                start = (42 if frame[12:15].hex() == "080045" and frame[23] == 17
                         else 62 if frame[12:14].hex() == "86dd" and frame[20] == 17 else len(frame))
                if direction == socket.PACKET_OUTGOING and start < len(frame) <= 1514:
                    recorded.append((port, frame[:start], frame[start:]))
        for port in ports:
            port.settimeout(None)
        count = 0
        while True:
            port, head, data = random.choice(recorded)
            if random.randrange(3) == 0:
                data = bytearray(data)
                data[random.randrange(len(data))] = random.randrange(256)
                if random.randrange(2) == 0:
                    del data[random.randrange(len(data)) + 1:]
            port.send(framed(head, data))
            count += 1
            if count % 1000 == 0:
                print("repeated", count, flush=True)
            time.sleep(0.001)
        """

    /// Sends each node 20 queries per second that it must forward to the attacker.
    private func answer(
        for attackerMachine: MeshMachine, questionsOf machines: [MeshMachine]
    ) async throws -> [LabProcess] {
        let script = try attackerMachine.host.lab.file("answers.py", MeshAttack.answeringProgram)
        var processes = [try attackerMachine.host.start(["/usr/bin/python3", script])]
        try await processes[0].waitForOutput("listening")
        let names = (0..<50_000).map { "n\($0).example A" }.joined(separator: "\n")
        let questions = try attackerMachine.host.lab.file("questions", names + "\n")
        for machine in machines {
            let server = try #require(try await machine.status().node.ipv4)
            processes.append(
                try machine.host.start([
                    "dnsperf", "-s", server, "-d", questions, "-Q", "20", "-l", "86400",
                ]))
        }
        try await processes[0].waitForOutput("answered 100")
        return processes
    }

    /// Resolves every name to one address, then corrupts up to three bytes after the ID or
    /// truncates the response.
    private static let answeringProgram = """
        import random, socket
        random.seed(7)
        server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        server.bind(("", 53))
        print("listening", flush=True)
        count = 0
        while True:
            query, client = server.recvfrom(4096)
            end = query.index(0, 12) + 5
            address = bytes.fromhex("c00c000100010000003c0004c0000207")
            answer = bytearray(query[:2] + bytes.fromhex("81800001000100000001")
                               + query[12:end] + address + query[end:])
            for _ in range(random.randrange(4)):
                answer[random.randrange(2, len(answer))] = random.randrange(256)
            if random.randrange(4) == 0:
                del answer[random.randrange(2, len(answer)):]
            server.sendto(answer, client)
            count += 1
            if count % 100 == 0:
                print("answered", count, flush=True)
        """
}
