import AccessPolicy
import Configuration
import HTTPAPI
import MeshBase
import MeshNode
import NetAddress
import Operations
import PolicyFile
import ProcessSupport

/// What applying a policy file would do, as `access check` prints it.
package struct PolicyReview: Encodable {
    let rules: Int
    let passedTests: Int
    /// The difference to the policy in force. Absent without a node.
    package private(set) var changes: [String]?
    package private(set) var warnings: [String]
    /// The reasons why `access apply` requires `--force`.
    package private(set) var lockouts: [String] = []

    /// Reviews a file without a node.
    package init(_ file: PolicyFile) {
        rules = file.policy.rules.count
        passedTests = file.passedTests
        warnings = file.warnings.map(\.description)
    }

    package init(
        _ file: PolicyFile, access: AccessModel, mesh: MeshState, connections: LiveConnections
    ) throws(CommandFailure) {
        self.init(file)
        let trust = mesh.trust
        let (new, roster) = (file.explainer, try access.roster())
        let content = access.policy.flatMap { [UInt8](base64: $0.contentBase64) }
        let old = content.map { AccessExplainer(AccessEvaluator(content: $0), roster: roster) }
        changes = PolicyScope.changes(
            from: old?.evaluator.policy ?? ResolvedPolicy(), old?.scope ?? new.scope,
            to: file.policy, new.scope)
        if old == nil { changes?.insert("- all traffic is allowed", at: 0) }
        reviewMembers(access, trust, file.policy)

        for member in trust.members.sorted(by: { $0.label < $1.label }) {
            guard let role = member.role else { continue }
            let allowed = file.policy.servers + (role == .agent ? file.policy.agents : [])
            guard !new.endpoint(of: try nodeID(member.id, "member")).matches(allowed) else {
                continue
            }
            lockouts.append(
                "the policy would cut \(member.label) off from the datastore, because "
                    + "cluster.\(role.rawValue)s does not include it")
        }
        reviewNames(file, old: old, roster: roster, mesh)
        reviewConnections(connections, old: old, new: new)
    }

    private mutating func reviewConnections(
        _ connections: LiveConnections, old: AccessExplainer?, new: AccessExplainer
    ) {
        let roster = new.scope.roster
        func cut(_ connections: [TCPConnection]) -> [String] {
            let texts = Set(connections).filter {
                (roster.name(at: $0.client) ?? roster.name(at: $0.server)) != nil
                    && old?.explain($0).isAllowed != false
            }.map { new.explain($0) }.filter { !$0.isAllowed }.map(\.text)
            return Set(texts).sorted()
        }
        lockouts += cut(connections.ssh).map {
            "the policy would cut off an SSH connection to this machine: \($0)"
        }
        warnings += cut(connections.all.filter { !connections.ssh.contains($0) }).map {
            "the policy cuts a live connection of this machine: \($0)"
        }
    }

    /// Any member can take a free hostname or replace a guest, and so change what a file means.
    private mutating func reviewNames(
        _ file: PolicyFile, old: AccessExplainer?, roster: AccessRoster, _ mesh: MeshState
    ) {
        guard let old else { return }
        let recorded = mesh.log.policyNames
        // Earlier releases recorded no names, so any guest that has vanished may have had the name.
        let present = Set(roster.directory.guests.map(\.key) + file.policy.guests.keys)
        let vanished = old.evaluator.policy.guests.keys.filter { !present.contains($0) }.min()
        for (name, key) in file.resolvedNames.sorted(by: { $0.key < $1.key }) {
            let isGuest = name.hasPrefix(PolicyFile.guestPrefix)
            let isNewGuest = isGuest && old.evaluator.policy.guests[key] == nil
            guard let former = recorded == nil && isNewGuest ? vanished : recorded?[name],
                former != key
            else { continue }
            let (was, now) = (NodeID(former), NodeID(key))
            guard !isGuest else {
                lockouts.append(
                    "\(name) now has the key \(key.bytes.base64) instead of \(former.bytes.base64), and any "
                        + "member can replace a guest; if that is right, set its key in the file")
                continue
            }
            let text = "the name \(name) has moved from node \(was.short) to node \(now)"
            let isRetired =
                mesh.members[was] == nil
                && (mesh.status(of: was) == .revoked || mesh.log.forgotten[was] != nil)
            let hadOtherGroups = !Set(old.endpoint(of: now).groups).isSubset(
                of: old.endpoint(of: was).groups + [ResolvedPolicy.defaultGroup])
            if isRetired, !hadOtherGroups {
                warnings.append(text)
            } else {
                lockouts.append(
                    "\(text), and a machine chooses its own name; if that is right, use the ID")
            }
        }
    }

    private mutating func reviewMembers(
        _ access: AccessModel, _ trust: TrustModel, _ policy: ResolvedPolicy
    ) {
        func names(_ machines: [AccessMachineModel]) -> String {
            let labels = machines.map(\.label).sorted()
            return labels.prefix(20).joined(separator: ", ")
                + (labels.count > 20 ? " and \(labels.count - 20) more" : "")
        }
        let listed = Set(policy.groups.values.joined().map(\.description))
        let unlisted = access.machines.filter { !listed.contains($0.id) }
        let byToken = unlisted.filter(\.invitedGroups.isEmpty)
        if !byToken.isEmpty {
            warnings.append("these machines are only in the group by-token: \(names(byToken))")
        }
        let overridden = access.machines.filter { machine in
            listed.contains(machine.id)
                && machine.invitedGroups.contains { group in
                    policy.groups[group]?.contains { $0.description == machine.id } != true
                }
        }
        if !overridden.isEmpty {
            warnings.append(
                "the file replaces the groups that \(names(overridden)) got from an invitation; "
                    + "a machine chooses its own hostname, so check the IDs")
        }
        let open = trust.invitations.filter { $0.state == .open }
        let undefined = Set(unlisted.flatMap(\.invitedGroups) + open.flatMap { $0.groups ?? [] })
            .subtracting(policy.groups.keys).subtracting([ResolvedPolicy.defaultGroup])
        for group in undefined.sorted() {
            let missing = "the file does not define the group \(group)"
            let machines = unlisted.filter { $0.invitedGroups.contains(group) }
            if !machines.isEmpty {
                warnings.append(
                    "\(missing), so its machines lose its access: \(names(machines)); "
                        + "define it, or run `edgevpn-swift admit MACHINE... --group NAME`")
            }
            for invitation in open where invitation.groups?.contains(group) == true {
                let id = shortID(invitation.id)
                warnings.append(
                    "\(missing), which invitation \(id) grants; define it, or run "
                        + "`edgevpn-swift invite close \(id)` and create a new invitation")
            }
        }
    }

    package func text(withLockouts: Bool = true) -> String {
        var lines = [
            "the policy is valid: \(counted(rules, "rule")), \(counted(passedTests, "test")) passed"
        ]
        if let changes {
            lines += changes.isEmpty ? ["it matches the policy in force"] : ["changes:"]
            lines += changes.map { "  \($0)" }
        }
        lines += (warnings + (withLockouts ? lockouts : [])).map { "warning: \($0)" }
        return lines.map(\.printable).joined(separator: "\n")
    }
}

extension AccessExplainer {
    fileprivate func explain(_ connection: TCPConnection) -> AccessExplanation {
        explain(
            from: [party(at: connection.client)], to: [party(at: connection.server)],
            .tcp(connection.port...connection.port))
    }
}

extension PolicyFile {
    /// - Parameter access: `nil` to check the file without a node.
    package init(path: String, text: String? = nil, access: AccessModel?) throws(CommandFailure) {
        let bytes: [UInt8]
        do throws(ReadFailure) {
            if let text {
                bytes = Array(text.utf8)
            } else {
                bytes = try readFile(path == "-" ? "/dev/stdin" : path, limit: Self.sizeLimit + 1)
            }
        } catch {
            throw .usageError(path, "cannot be read: \(error.reason)", fix: "specify a policy file")
        }
        let roster = try access?.roster()
        do throws(ConfigErrors) {
            try self.init(bytes, path: path, roster: roster)
        } catch {
            throw .invalid(
                error.problems.map {
                    ConfigError(
                        path: $0.path, line: $0.line, message: $0.message.printable,
                        fix: $0.fix.printable)
                })
        }
    }
}

extension AccessModel {
    package func roster() throws(CommandFailure) -> AccessRoster {
        var (names, requested): ([Bytes32: String], [Bytes32: String]) = ([:], [:])
        var devices: [AccessDirectory.Guest] = []
        for guest in guests {
            guard let key = [UInt8](base64: guest.publicKey).flatMap({ Bytes32($0) }) else {
                continue
            }
            names[key] = guest.name
            requested[key] = guest.requestedName
            devices.append(
                AccessDirectory.Guest(
                    key: key, addresses: guest.addresses.compactMap { IPAddress($0) },
                    server: try nodeID(guest.member, "member")))
        }
        var all: [AccessDirectory.Machine] = []
        for machine in machines {
            let id = try nodeID(machine.id, "member")
            names[id.bytes] = machine.hostname
            requested[id.bytes] = machine.requestedHostname
            all.append(
                AccessDirectory.Machine(
                    id: id, invitedGroups: Set(machine.invitedGroups),
                    addresses: machine.addresses.compactMap { IPAddress($0) },
                    workloads: machine.workloads.compactMap { IPPrefix($0) }))
        }
        guard let local = all.first else {
            throw .operating("the node reported no machines", fix: "run `edgevpn-swift doctor`")
        }
        var roster = AccessRoster(
            directory: AccessDirectory(
                local: local, peers: Array(all.dropFirst()), guests: devices), names: names,
            requestedNames: requested)
        roster.offline = Set(zip(all, machines).filter { $1.online == false }.map(\.0.id))
        return roster
    }
}
