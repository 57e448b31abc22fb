import AccessPolicy
import Configuration
import HTTPAPI
import Logging
import MeshBase
import MeshNode
import Runtime

/// Serves the API calls of other machines, and passes the policy's settings to the node.
package struct CallService: Service {
    private let node: RunningNode
    private let logger: Logger

    package init(_ node: RunningNode, logger: Logger) { (self.node, self.logger) = (node, logger) }

    package func run() async {
        let runtime = node.runtime
        await withDiscardingTaskGroup { group in
            group.addTask {
                for await _ in runtime.policyChanges.stream
                where runtime.options.remoteAccess == .write {
                    await node.settings?.follow(policy: runtime.read { $0.machines.policyOptions })
                }
            }
            for await call in runtime.incomingCalls.stream {
                group.addTask {
                    let response = await respond(to: call).callBody
                    await runtime.perform {
                        $0.calls.respond(to: call, with: response, &$0.context)
                    }
                }
            }
        }
    }

    private func respond(to call: IncomingCall) async -> APIResponse {
        guard let request = APIRequest(callBody: call.request) else {
            return APIResponse(
                APIError(
                    .invalid, "the call is malformed", fix: "use the same version on both machines")
            )
        }
        if let refusal = RemoteRoutes.refusal(
            of: request, granted: call.access, limit: node.runtime.options.remoteAccess)
        {
            return APIResponse(refusal)
        }
        var target = node
        target.caller = call.caller
        let response = await RemoteRoutes.respond(to: request, on: target)
        if RemoteRoutes.requiredAccess(for: request) != .read, !request.matches(ListLogs.route),
            response.status == 200
        {
            let author = await node.runtime.read { $0.hostnames[call.caller] } ?? "a member"
            let text = String(decoding: request.body, as: UTF8.self)
            let arguments =
                request.matches(SignKubectlRequest.route) || request.matches(ConfirmConfig.route)
                ? "" : " \(text)"
            logger.notice(
                "\(author) (\(call.caller)) called \(request.target.prefix { $0 != "?" })\(arguments)"
            )
        }
        return response
    }
}
