import JSONCoding
import AccessPolicy
import Configuration
import HTTPAPI
import MeshBase
import MeshNode

/// The part of the API that other machines can call.
///
/// No route returns a secret. Only an upgrade specifies a file, which root must have put on each machine.
package enum RemoteRoutes {
    private static let operations: [(access: MachineAccess, types: [any NodeOperation.Type])] = [
        (
            .read,
            [
                ListPeers.self, ListSnapshots.self, PingMachine.self, RunDoctor.self,
                ShowAccess.self, ShowCluster.self, ShowConfig.self, ShowMaintenance.self,
                ShowServerMove.self, ShowStatus.self, ShowUpgrade.self,
            ]
        ),
        (
            .write,
            [
                ChangeConfig.self, ConfirmConfig.self, LeaveCluster.self, ListLogs.self,
                MoveServers.self, PlanConfig.self, PlanDeparture.self, RebootMachine.self,
                RejoinCluster.self, ReloadConfig.self, RemoveMachine.self, SaveSnapshot.self,
                UpgradeCluster.self,
            ]
        ),
        (.kubectl, [SignKubectlRequest.self]),
        (.backup, [ListBackups.self, ReadBackup.self, SaveBackup.self]),
    ]

    /// Returns `nil` for a route that only local clients can call.
    package static func requiredAccess(for request: APIRequest) -> MachineAccess? {
        if Endpoint.metricsRoutes.contains(where: request.matches) { return .read }
        if request.matches(ReadBackupBytes.route) { return .backup }
        return operations.first { $0.types.contains { request.matches($0.route) } }?.access
    }

    /// Whether the request changes the machine, or issues a credential.
    static func isChange(_ request: APIRequest) -> Bool {
        requiredAccess(for: request) != .read
            && ![
                ListBackups.route, ListLogs.route, PlanConfig.route, PlanDeparture.route,
                ReadBackup.route, ReadBackupBytes.route,
            ].contains(
                where: request.matches)
    }

    /// Other nodes compare this text.
    package static let localOnly: APIError = APIError(
        .refused, "this operation is not available from another machine",
        fix: "run it on the machine itself")

    /// Returns why a machine with the `granted` access may not send `request` to this node.
    package static func refusal(
        of request: APIRequest, granted: MachineAccess, limit: RemoteAccessLimit
    ) -> APIError? {
        guard let required = requiredAccess(for: request) else { return localOnly }
        guard granted.contains(required) else { return missingGrant(required) }
        guard required == .kubectl || limit == .write || limit == .read && required != .write else {
            return APIError(
                .refused, "its configuration has remote-access: \(limit.rawValue)",
                fix: "run the command on the machine itself")
        }
        return nil
    }

    static func missingGrant(_ access: MachineAccess, for caller: String = "the caller") -> APIError
    {
        let name = access.names.joined()
        return APIError(
            .refused, "\(caller) has not been granted \(name) access",
            fix:
                "run `edgevpn-swift access grant \(caller) \(name)` with the admin key, or add a grant to the access policy"
        )
    }

    /// Runs an authorized request.
    static func respond(to request: APIRequest, on node: RunningNode) async -> APIResponse {
        let types: [any NodeOperation.Type] = operations.flatMap(\.types)
        let endpoints = types.map { Endpoint($0, on: node) } + [ReadBackupBytes.endpoint(on: node)]
        return await APIRoutes(endpoints + Endpoint.metrics(of: node)).respond(to: request)
    }
}

extension APIRequest {
    func matches(_ route: Route) -> Bool { route.matches(self) }

    var callBody: [UInt8] { Array("\(method) \(target)\n".utf8) + body }

    package init?(callBody bytes: [UInt8]) {
        let line = bytes.prefix { $0 != 10 }
        let words = String(decoding: line, as: UTF8.self).split(separator: " ").map(String.init)
        guard words.count == 2 else { return nil }
        self.init(method: words[0], target: words[1], body: Array(bytes.dropFirst(line.count + 1)))
    }
}

extension APIResponse {
    var callBody: [UInt8] { [status == 200 ? 0 : 1] + body }

    /// Makes another machine's response to `request` safe for a terminal and a browser.
    package init(remote body: [UInt8], to request: APIRequest) {
        guard !request.matches(ReadBackupBytes.route) else {
            self = ReadBackupBytes.response(body)
            return
        }
        guard Endpoint.metricsRoutes.contains(where: request.matches) else {
            let json = escapingUnprintableCharacters(inJSON: body.filter { $0 >= 0x20 })
            self.init(status: 200, body: withPrintableStrings(inJSON: json))
            return
        }
        let lines = String(decoding: body, as: UTF8.self).printableLines.filter { !$0.isEmpty }
        self.init(metrics: lines.map { "\($0)\n" }.joined())
    }
}
