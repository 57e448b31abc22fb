import AccessPolicy
import AdminLog
import HTTPAPI
import MeshBase
import MeshNode
import ProcessSupport

/// Lists the valid entries of the admin log.
package struct ShowAdminLog: NodeOperation {
    package static let route: Route = "GET /v1/admin-log"

    /// Whether to leave ``Answer/entries`` empty, which is most of a long log's response.
    private let isBrief: Bool

    package init(isBrief: Bool = false) { self.isBrief = isBrief }

    package init(_ arguments: Arguments) {
        isBrief = arguments.query.split(separator: "&").contains("brief=1")
    }

    package var arguments: Arguments { Arguments(query: isBrief ? "brief=1" : "") }

    package struct Answer: Codable, Hashable, Sendable {
        package var owner: String
        /// Oldest first. Empty with the query parameter `brief=1`.
        package var entries: [AdminEntryModel]
        /// The signed entries and past transfers, in standard base64. They contain no secret.
        package var entriesBase64: String
        /// The joins that count again if a closing or a revocation is voided, in the same form.
        package var suspendedBase64: String?

        package init(_ log: AdminLogInstance, names: [NodeID: String], isBrief: Bool = false) {
            owner = "\(log.state.owner)"
            entries = isBrief ? [] : log.state.history.map { AdminEntryModel($0, names: names) }
            entriesBase64 = AdminEntry.encode(batch: log.exportedEntries).base64
            suspendedBase64 = AdminEntry.encode(batch: log.suspendedJoins).base64
        }
    }

    package func perform(on node: RunningNode) async -> Answer {
        let (log, names) = await node.runtime.read { ($0.adminLog, $0.hostnames) }
        return Answer(log, names: names, isBrief: isBrief)
    }
}

package struct AdminEntryModel: Codable, Hashable, Sendable {
    package var hash: String
    /// The public key of the admin, or the node ID of the sponsor.
    package var signer: String
    /// From the signer's clock. It decides nothing.
    package var dateUnixSeconds: Int64
    /// `appoint`, `dismiss`, `transfer`, `invite`, `admit`, `revoke`, `rotate`, `policy`, `join`,
    /// `forget`, `expose`, `acknowledge`, `assign`, `names`, `grant`, `checkpoint`, `scale`, `replace` or `unknown`.
    package var kind: String
    /// The nodes, keys or invitation that the entry applies to.
    package var subjects: [String]
    /// The credentials that a `revoke` entry closes, each with the nodes that stay.
    package var closes: [String: [String]]?
    package var text: String

    /// - Parameter names: hostnames by node ID.
    package init(_ entry: AdminEntry, names: [NodeID: String]) {
        func list(_ nodes: some Collection<NodeID>) -> String {
            guard nodes.count <= 8 else { return counted(nodes.count, "node") }
            return nodes.sorted().map { node in
                names[node].map { "\($0) (\(node.short))" } ?? node.short
            }.joined(separator: ", ")
        }
        hash = "\(entry.hash)"
        signer = "\(entry.signer)"
        dateUnixSeconds = entry.date.seconds
        let ids: [NodeID]
        switch entry.body {
        case .appoint(let admin):
            (kind, ids, text) = ("appoint", [admin], "appoint admin \(admin.short)")
        case .dismiss(let admin, let kept):
            (kind, ids) = ("dismiss", [admin])
            text = "dismiss admin \(admin.short), keep \(counted(kept.count, "entry", "entries"))"
        case .transfer(let transfer):
            (kind, ids) = ("transfer", [transfer.previous])
            text = "take ownership from \(transfer.previous.short)"
        case .invite(let terms):
            (kind, ids) = ("invite", [terms.issuer])
            text =
                "create invitation \(terms.issuer.short) with \(counted(terms.uses, "use")), "
                + "sponsored by \(list(terms.sponsors.keys))"
            if !terms.groups.isEmpty {
                text += ", into \(terms.groups.sorted().joined(separator: ", "))"
            }
        case .admit(let nodes):
            (kind, ids, text) = ("admit", nodes.sorted(), "admit \(list(nodes))")
        case .revoke(let nodes, let closings):
            (kind, ids) = ("revoke", nodes.sorted())
            closes = Dictionary(
                closings.map { ($0.key.text, $0.value.sorted().map { "\($0)" }) }
            ) { first, _ in first }
            let closed = closings.sorted { $0.key < $1.key }.map { credential, kept -> String in
                let name =
                    credential == .token ? "the token" : "invitation \(shortID(credential.text))"
                return "close \(name), keep \(counted(kept.count, "member"))"
            }
            text = ((nodes.isEmpty ? [] : ["revoke \(list(nodes))"]) + closed)
                .joined(separator: "; ")
        case .rotate(let rotation):
            (kind, ids) = ("rotate", [])
            text = "rotate the discovery secret to version \(rotation.version)"
        case .policy(let version, let content):
            (kind, ids) = ("policy", [])
            text =
                content.isEmpty
                ? "remove the access policy" : "set the access policy to version \(version)"
        case .join(let use):
            (kind, ids, text) = ("join", [use.node], "let \(list([use.node])) join")
        case .forget(let node, _):
            (kind, ids, text) = ("forget", [node], "forget \(list([node]))")
        case .expose(let node, let exposure):
            (kind, ids) = ("expose", [node])
            text =
                "record that \(list([node])) was \(exposure.wasServer ? "a server" : "an agent"), and close the cluster's ports"
        case .acknowledge(let nodes):
            (kind, ids, text) = (
                "acknowledge", nodes.sorted(), "acknowledge the secrets of \(list(nodes))"
            )
        case .grant(let node, let grant):
            (kind, ids) = ("grant", [node])
            let names = MachineAccess(rawValue: grant.access).names
            text =
                "granted \(list([node])) \(names.isEmpty ? "no" : names.joined(separator: " and ")) access"
        case .assign(let node, let assignment):
            (kind, ids) = ("assign", [node])
            text = "put \(list([node])) into \(assignment.groups.sorted().joined(separator: ", "))"
        case .names(_, let names):
            (kind, ids, text) = (
                "names", [], "record \(counted(names.count, "name")) of the policy file"
            )
        case .checkpoint:
            (kind, ids) = ("checkpoint", [])
            text = "discard replaced policies, ended invitations and the joins of past machines"
        case .replace(let node, let successor):
            (kind, ids) = ("replace", [node, successor])
            text = "replace \(list([node])) with \(list([successor]))"
        case .scale(let servers):
            (kind, ids, text) = (
                "scale", [], "scale the cluster to \(counted(servers.count, "server"))"
            )
        case .unknown(let number, _):
            (kind, ids, text) = ("unknown", [], "an entry of kind \(number), from a later release")
        }
        subjects = ids.map { "\($0)" }
    }
}
