// A router that represents the Internet. Each machine has its own links to it:
//
//     machine 198.51.100.(4n+2) --- world --- server 203.0.113.9, 2001:db8:9::9

import Foundation
import Testing

struct InternetLab {
    static let servers: [String] = ["203.0.113.9", "2001:db8:9::9"]

    let mesh: MeshLab
    let world: LabHost

    init(_ mesh: MeshLab) async throws {
        self.mesh = mesh
        world = try await mesh.lab.host("world")
        try await world.shell(
            "sysctl -w net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 "
                + "net.ipv4.conf.all.rp_filter=0 net.ipv6.conf.default.accept_dad=0")
        for address in Self.servers { try await world.ip("addr add \(address) dev lo") }
    }

    /// The IPv4 address of the machine on the cable `wan<number>`.
    static func address(_ number: Int) -> String { "198.51.100.\(4 * number + 2)" }

    /// Makes a machine whose default routes use the cable `wan<number>`.
    func machine(_ name: String, _ number: Int) async throws -> MeshMachine {
        let machine = try await mesh.machine(name)
        try await machine.host.shell(
            "sysctl -w net.ipv4.ip_forward=0 net.ipv6.conf.default.accept_dad=0 "
                + "net.ipv6.conf.default.keep_addr_on_down=1")
        try await connect(machine.host, number)
        try await useUplink(number, on: machine.host)
        return machine
    }

    func connect(_ host: LabHost, _ number: Int) async throws {
        try await mesh.lab.cable("wan\(number)", host, world)
        for (end, last) in [(world, 1), (host, 2)] {
            try await end.ip("addr add 198.51.100.\(4 * number + last)/30 dev wan\(number)")
            try await end.ip("addr add 2001:db8:1:\(number)::\(last)/64 dev wan\(number) nodad")
        }
    }

    func useUplink(_ number: Int, on host: LabHost) async throws {
        try await host.ip("route replace default via 198.51.100.\(4 * number + 1)")
        try await host.ip("-6 route replace default via 2001:db8:1:\(number)::1")
    }

    /// Attaches a new host to `gateway`, which gets the address `.1`. The host gets `.9`.
    ///
    /// - Parameter network: the first three bytes of a /24.
    func host(_ name: String, behind gateway: LabHost, on cable: String, _ network: String)
        async throws -> LabHost
    {
        let host = try await mesh.lab.host(name)
        try await mesh.lab.cable(cable, gateway, host)
        try await gateway.ip("addr add \(network).1/24 dev \(cable)")
        try await host.ip("addr add \(network).9/24 dev \(cable)")
        try await host.ip("route add default via \(network).1")
        return host
    }
}

extension LabHost {
    @discardableResult
    func shell(_ script: String) async throws -> String { try await run(["sh", "-ec", script]) }

    /// Whether every address answers an echo request.
    func pings(all addresses: [String], within seconds: Int? = nil) async throws -> Bool {
        let limit: String = seconds.map { "-W\($0)" } ?? "-W0.5"
        let pings = try addresses.map { try start(["ping", "-n", "-c1", limit, $0]) }
        var statuses: [Int32] = []
        for ping in pings { statuses.append(try await ping.end(within: waitLimit)) }
        return statuses.allSatisfy { $0 == 0 }
    }
}
