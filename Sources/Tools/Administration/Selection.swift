import AdminLog
import MeshBase
import Operations
import ProcessSupport

// Resolves what the operator types. A name that matches twice is an error, never a guess.

func nodeID(_ text: String, _ option: String) throws(CommandFailure) -> NodeID {
    guard let bytes = [UInt8](hex: text.lowercased()), let id = Bytes32(bytes) else {
        throw .usageError(
            option, "\(text.prefix(80).description.printable) is not a valid ID",
            fix: "use an ID of 64 hexadecimal digits")
    }
    return NodeID(id)
}

/// Splits values such as `a,b` and `a b`.
func listed(in values: [String]) -> [String] {
    values.flatMap { $0.split { $0 == "," || $0.isWhitespace } }.map(String.init)
}

/// Returns the one ID that starts with `text`, which must have at least four digits.
func resolve(_ text: String, among ids: some Sequence<String>, _ option: String, noun: String)
    throws(CommandFailure) -> String
{
    let matches = Set(ids.filter { text.count >= 4 && $0.hasPrefix(text.lowercased()) })
    guard matches.count == 1, let match = matches.first else {
        throw .usageError(
            option,
            "\(matches.isEmpty ? "no" : "more than one") \(noun) has an ID that starts with "
                + text.prefix(80).description.printable,
            fix: "run `edgevpn-swift audit --json` to list the IDs")
    }
    return match
}

extension TrustModel {
    var meshBytes: [UInt8] { [UInt8](hex: meshID) ?? [] }

    /// Finds a member by hostname, node ID or a prefix of that ID.
    ///
    /// A requested hostname matches too, because an impostor may hold the name in the zone.
    func member(_ text: String, _ option: String) throws(CommandFailure) -> TrustMemberModel {
        let name = text.lowercased()
        let matches = members.filter {
            $0.hostname?.lowercased() == name || $0.requestedHostname?.lowercased() == name
                || name.count >= 4 && $0.id.hasPrefix(name)
        }
        let shown = text.prefix(80).description.printable
        guard let match = matches.first else {
            throw .usageError(
                option, "no member matches \(shown)",
                fix: "run `edgevpn-swift peers --all` to list the members")
        }
        guard matches.count == 1 else {
            throw .usageError(
                option,
                "\(matches.count) members match \(shown): "
                    + matches.prefix(8).map(\.id).joined(separator: ", "),
                fix: "specify the node ID, which `edgevpn-swift id` prints on each machine")
        }
        return match
    }

    /// Returns the members of `candidates` that do not stay. The responding node always stays.
    ///
    /// - Parameter keep: the names of those that stay; `nil` to ask the operator.
    /// - Parameter verb: what happens to the others, such as `revoke`.
    func deselect(
        from candidates: [TrustMemberModel], keep: [String]?, verb: String, _ prompt: Prompt
    ) throws(CommandFailure) -> [TrustMemberModel] {
        let others = candidates.filter { $0.id != node }
        var named: Set<String> = []
        if let keep {
            for name in listed(in: keep) { named.insert(try member(name, "--keep").id) }
            return others.filter { !named.contains($0.id) }
        }
        guard !others.isEmpty, !prompt.isAssumed else { return [] }
        prompt.show("\nCheck that you recognize every other member:\n\n\(memberTable(others))\n")
        let answer = try prompt.line("Enter the members to \(verb), or nothing to keep all:")
        for name in listed(in: [answer]) {
            let id = try member(name, "member").id
            guard others.contains(where: { $0.id == id }) else {
                throw .usageError(
                    "member", "\(name.printable) is not in the list", fix: "run the command again")
            }
            named.insert(id)
        }
        return others.filter { named.contains($0.id) }
    }

    /// The credential of each member that is not in `excluded`, for a closing.
    func credentials(without excluded: [TrustMemberModel]) throws(CommandFailure)
        -> [NodeID: Credential]
    {
        let ids = Set(excluded.map(\.id))
        var result: [NodeID: Credential] = [:]
        for member in members where !ids.contains(member.id) {
            result[try nodeID(member.id, "member")] = try member.credential.map(Credential.init)
        }
        return result
    }
}

extension Credential {
    init(_ text: String) throws(CommandFailure) {
        self = text == "token" ? .token : .invitation(issuer: try nodeID(text, "invitation"))
    }
}
