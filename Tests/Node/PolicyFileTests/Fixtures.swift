import AccessPolicy
import Configuration
import MeshBase
import MeshNode
import NetAddress
import PolicyFile

/// The machines laptop, alpha, beta, probe (invited as a sensor) and stray, at 10.1.0.1 to
/// 10.1.0.5, and the guest phone, which alpha serves.
enum Site {
    static let hostnames: [String] = ["laptop", "alpha", "beta", "probe", "stray"]
    static let phone = Bytes32(word0: 99, word1: 1, word2: 2, word3: 3)

    static func id(_ hostname: String) -> NodeID {
        let number = UInt64((hostnames.firstIndex(of: hostname) ?? 9) + 1)
        return NodeID(Bytes32(word0: number &* 0x1111_1111_1111_1111, word1: 0, word2: 0, word3: 0))
    }

    static var roster: AccessRoster {
        let machines = hostnames.enumerated().map { index, name in
            AccessDirectory.Machine(
                id: id(name), invitedGroups: name == "probe" ? ["sensors"] : [],
                addresses: [.v4(0x0A01_0001 + UInt32(index))])
        }
        let guest = AccessDirectory.Guest(
            key: phone, addresses: [.v4(0x0A01_0063)], server: id("alpha"))
        var names: [Bytes32: String] = [phone: "phone"]
        for name in hostnames { names[id(name).bytes] = name }
        return AccessRoster(
            directory: AccessDirectory(
                local: machines[0], peers: Array(machines.dropFirst()), guests: [guest]),
            names: names)
    }

    static let policy = """
        groups:
          admins: [laptop]
          nodes: [alpha, beta]
          sensors: []    # filled by invitations
        cluster: {servers: [nodes], agents: [nodes]}
        exits: [beta]
        networks:
          plant: {range: [192.168.7.0/24, "fd07::/64"], via: [nodes]}
          printer: {range: 192.168.7.0/30}
        guests:
          phone: {groups: [admins], via: [alpha]}
        rules:
          - {from: admins, to: [nodes, plant], allow: [tcp/22, tcp/6443, ping]}
          - {from: sensors, to: nodes, allow: [tcp/8883]}
          - {from: everyone, to: [printer, internet], allow: [tcp/443]}
        tests:
          - {from: sensors, to: alpha, allow: [tcp/8883], deny: [tcp/22, udp]}

        """
}

func parse(_ text: String, roster: AccessRoster? = Site.roster) throws -> PolicyFile {
    try PolicyFile(Array(text.utf8), path: "p.yaml", roster: roster)
}

func errors(in text: String, roster: AccessRoster? = Site.roster) -> [String] {
    do throws(ConfigErrors) {
        _ = try PolicyFile(Array(text.utf8), path: "p.yaml", roster: roster)
        return []
    } catch {
        return error.problems.map(\.description)
    }
}
