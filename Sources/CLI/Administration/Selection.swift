import AdminLog
import Configuration
import MeshBase
import Operations
import PolicyFile
import ProcessSupport

// Resolves what the operator types. A name that matches twice is an error, never a guess.

func nodeID(_ text: String, _ option: String) throws(CommandFailure) -> NodeID {
    guard let id = Bytes32(hex: text.lowercased()) else {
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

/// Rejects a list with an empty item. An unset shell variable must not remove what it stood for.
func requireNoGaps(in values: [String], _ option: String) throws(CommandFailure) {
    let items = values.flatMap { $0.split(separator: ",", omittingEmptySubsequences: false) }
    guard items.contains(where: { $0.allSatisfy(\.isWhitespace) }) else { return }
    throw .usageError(
        option, "the list has an empty item",
        fix: "check for an unset shell variable or an extra comma")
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
    /// The value of `--keep` that keeps every member.
    package static let keepAll: [String] = ["all"]

    var meshBytes: [UInt8] { [UInt8](hex: meshID) ?? [] }

    /// The responding node or, in place of a visitor, a member that stays online.
    var defaultSponsor: String {
        guard members.contains(where: { $0.id == node && $0.visitor }) else { return node }
        let residents = members.filter { $0.online && !$0.visitor && !$0.outdated }
        return (residents.first { $0.role == .server } ?? residents.first)?.id ?? node
    }

    /// Finds the machines with these hostnames, DNS names, addresses, node IDs or prefixes of node IDs, without duplicates.
    ///
    /// - Parameter orNonMembers: whether a full ID may belong to a node that is not a member.
    package func members(_ names: [String], _ option: String, orNonMembers: Bool = false)
        throws(CommandFailure) -> [TrustMemberModel]
    {
        var resolver = MachineResolver(minimumDigits: 4, zone: zone)
        var known: [NodeID: TrustMemberModel] = [:]
        for member in members {
            let id = try nodeID(member.id, "member")
            resolver.add(
                id, names: [member.hostname, member.requestedHostname] + member.addresses,
                isOnline: member.online)
            known[id] = member
        }
        var (found, seen): ([TrustMemberModel], Set<NodeID>) = ([], [])
        for name in names {
            let id: NodeID?
            do throws(ConfigError) {
                id = try resolver.machine(name)
            } catch {
                throw .usageError(option, error.message, fix: error.fix)
            }
            guard let id, orNonMembers || known[id] != nil else {
                throw .usageError(
                    option, "no member matches \(name.prefix(80).description.printable)",
                    fix: "run `edgevpn-swift peers --all` to list the members"
                        + (orNonMembers ? "; for any other machine, pass its full ID" : ""))
            }
            if seen.insert(id).inserted { found.append(known[id] ?? nonMember("\(id)")) }
        }
        return found
    }

    func member(_ name: String, _ option: String) throws(CommandFailure) -> TrustMemberModel {
        try members([name], option)[0]
    }

    /// Finds the machines for `admit`. An admission requires a full ID, because an attacker can
    /// generate an identity that matches a prefix. A member only changes its groups.
    package func admissionTargets(_ names: [String], setsGroups: Bool) throws(CommandFailure)
        -> Set<NodeID>
    {
        let ids = setsGroups ? try members(names, "ID", orNonMembers: true).map(\.id) : names
        var nodes: Set<NodeID> = []
        for id in ids { nodes.insert(try nodeID(id, "ID")) }
        return nodes
    }

    private func nonMember(_ id: String) -> TrustMemberModel {
        var nonMember = TrustMemberModel(id: id, hostname: nil)
        nonMember.credential = pending.first { $0.id == id }?.credential
        nonMember.online = false
        return nonMember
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
        if keep == Self.keepAll { return [] }
        if let keep {
            named = Set(try members(listed(in: keep), "--keep").map(\.id))
            let omitted = others.filter { !named.contains($0.id) }
            if !omitted.isEmpty { try requireNoGaps(in: keep, "--keep") }
            return omitted
        }
        guard !others.isEmpty, prompt.isInteractive else { return [] }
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
