import AccessPolicy
import Configuration
import HTTPAPI
import Logging
import MeshBase
import MeshNode
import ProcessSupport
import Runtime

/// Serves the API calls of other machines.
package struct CallService: Service {
    private let node: RunningNode
    private let logger: Logger

    package init(_ node: RunningNode, logger: Logger) { (self.node, self.logger) = (node, logger) }

    package func run() async {
        let runtime = node.runtime
        await withDiscardingTaskGroup { group in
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
        guard RemoteRoutes.isChange(request), let author = await target.author else {
            return await RemoteRoutes.respond(to: request, on: target)
        }
        let summary =
            "\(author.hostname) (\(author.id)) called \(request.target.prefix { $0 != "?" })"
        let omitsBody =
            request.matches(SignKubectlRequest.route) || request.matches(ConfirmConfig.route)
        // Nothing has validated the body yet, so a mistyped value may be a token.
        let body = String(decoding: request.body, as: UTF8.self)
        let arguments = body.split(separator: "\"", omittingEmptySubsequences: false).map {
            mayHoldToken(String($0)) ? "(redacted)" : withoutPassword(String($0))
        }
        logger.audit(omitsBody ? summary : "\(summary) \(arguments.joined(separator: "\""))")
        let response = await RemoteRoutes.respond(to: request, on: target)
        if response.status != 200 {
            logger.audit("\(summary), which failed with status \(response.status)")
        }
        return response
    }
}
