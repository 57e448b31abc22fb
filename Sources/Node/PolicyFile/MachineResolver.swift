import Configuration
import MeshBase
import MeshNode

/// Turns the name that an operator typed into a machine, for commands and policy files alike.
///
/// Any member can request any hostname, so a name that two machines request selects neither.
package struct MachineResolver: Sendable {
    private var machinesByName: [String: Set<NodeID>] = [:]
    private var isOnline: [NodeID: Bool] = [:]
    private let minimumDigits: Int
    private let zone: String?

    /// - Parameter minimumDigits: the shortest prefix of a node ID that counts.
    package init(minimumDigits: Int, zone: String? = nil) {
        (self.minimumDigits, self.zone) = (minimumDigits, zone)
    }

    var names: [String] { Array(machinesByName.keys) }

    /// - Parameter names: the machine's name in the zone, the one that it requested, and its addresses.
    package mutating func add(_ id: NodeID, names: [String?], isOnline: Bool) {
        self.isOnline[id] = isOnline
        for case let name? in names { machinesByName[name.lowercased(), default: []].insert(id) }
    }

    func contains(_ id: NodeID) -> Bool { isOnline[id] != nil }

    /// Finds a machine by name, node ID or a prefix of that ID. A full ID need not be known.
    package func machine(_ text: String) throws(ConfigError) -> NodeID? {
        let name = canonicalMachineName(text, zone: zone)
        let isHex = name.utf8.count >= minimumDigits && name.allSatisfy(\.isHexDigit)
        if isHex, let id = Bytes32(hex: name) { return NodeID(id) }
        var matches = machinesByName[name] ?? []
        if isHex { matches.formUnion(isOnline.keys.filter { $0.description.hasPrefix(name) }) }
        if let qualified = QualifiedHostname(name), qualified.digits.count >= minimumDigits {
            let namesakes = machinesByName[qualified.hostname] ?? []
            matches.formUnion(namesakes.filter { $0.description.hasPrefix(qualified.digits) })
        }
        guard matches.count > 1 else { return matches.first }

        let listed = matches.sorted().prefix(8).map {
            "\($0) (\(isOnline[$0] == true ? "online" : "offline"))"
        }
        var fix = "use the node ID, which `edgevpn-swift id` prints on each machine"
        let offline = matches.filter { isOnline[$0] == false }
        if offline.count == 1, let old = offline.first {
            fix += "; if the offline machine was reinstalled, run `edgevpn-swift forget \(old)`"
        }
        throw ConfigError(
            path: "",
            message: "\(matches.count) members match \(shown(name).printable): "
                + listed.joined(separator: ", "),
            fix: fix)
    }
}
