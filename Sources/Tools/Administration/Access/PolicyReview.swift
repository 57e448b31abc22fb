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
        (rules, passedTests) = (file.policy.rules.count, file.passedTests)
        warnings = file.warnings.map(\.description)
    }

    package init(
        _ file: PolicyFile, access: AccessModel, trust: TrustModel, ssh: [SSHConnection]
    ) throws(CommandFailure) {
        self.init(file)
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
        for connection in ssh
        where roster.name(at: connection.client) != nil || roster.name(at: connection.server) != nil
        {
            let (before, after) = (old?.explain(connection), new.explain(connection))
            let text = "the policy would cut off an SSH connection to this machine: \(after.text)"
            guard before?.isAllowed != false, !after.isAllowed, !lockouts.contains(text) else {
                continue
            }
            lockouts.append(text)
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
        let open = trust.invitations.filter { $0.state == .open }.flatMap { $0.groups ?? [] }
        let undefined = Set(unlisted.flatMap(\.invitedGroups) + open)
            .subtracting(policy.groups.keys).subtracting([ResolvedPolicy.defaultGroup])
        for group in undefined.sorted() {
            warnings.append(
                "an invitation grants the group \(group), which the file does not define")
        }
        let outdated = access.machines.filter { !$0.enforces }
        if !outdated.isEmpty {
            warnings.append(
                "upgrade \(names(outdated)): earlier releases do not enforce the policy, so they "
                    + "cannot protect themselves, their subnets, their guests or the cluster")
        }
    }

    package var text: String {
        var lines = [
            "the policy is valid: \(counted(rules, "rule")), \(counted(passedTests, "test")) passed"
        ]
        if let changes {
            lines += changes.isEmpty ? ["it matches the policy in force"] : ["changes:"]
            lines += changes.map { "  \($0)" }
        }
        lines += (warnings + lockouts).map { "warning: \($0)" }
        return lines.map(\.printable).joined(separator: "\n")
    }
}

extension AccessExplainer {
    fileprivate func explain(_ ssh: SSHConnection) -> AccessExplanation {
        explain(
            from: [party(at: ssh.client)], to: [party(at: ssh.server)], .tcp(ssh.port...ssh.port))
    }
}

extension PolicyFile {
    /// - Parameter access: `nil` to check the file without a node.
    package init(path: String, access: AccessModel?) throws(CommandFailure) {
        let bytes: [UInt8]
        do throws(ReadFailure) {
            bytes = try readFile(path == "-" ? "/dev/stdin" : path, limit: Self.sizeLimit + 1)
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
            (names[key], requested[key]) = (guest.name, guest.requestedName)
            devices.append(
                AccessDirectory.Guest(
                    key: key, addresses: guest.addresses.compactMap { IPAddress($0) },
                    server: try nodeID(guest.member, "member")))
        }
        var all: [AccessDirectory.Machine] = []
        for machine in machines {
            let id = try nodeID(machine.id, "member")
            (names[id.bytes], requested[id.bytes]) = (machine.hostname, machine.requestedHostname)
            all.append(
                AccessDirectory.Machine(
                    id: id, invitedGroups: Set(machine.invitedGroups),
                    addresses: machine.addresses.compactMap { IPAddress($0) },
                    workloads: machine.workloads.compactMap { IPPrefix($0) }))
        }
        guard let local = all.first else {
            throw .operating("the node reported no machines", fix: "run `edgevpn-swift doctor`")
        }
        return AccessRoster(
            directory: AccessDirectory(
                local: local, peers: Array(all.dropFirst()), guests: devices),
            names: names, requestedNames: requested)
    }
}
