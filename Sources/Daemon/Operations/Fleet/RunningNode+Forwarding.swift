import HTTPAPI
import MeshBase
import MeshNode
import Runtime

/// Passes the requests of local clients to other machines.
extension RunningNode {
    /// Lets a change take effect on the network before it is confirmed.
    private static let settlingTime: Duration = .seconds(1)
    private static let confirmationAttempts: Int = 4

    @Sendable func forward(to name: String, _ request: APIRequest) async -> APIResponse {
        do throws(APIError) {
            if let refusal = RemoteRoutes.refusal(of: request, granted: .write, limit: .write) {
                throw refusal
            }
            let machine = try await runtime.read(MachineDirectory.init).machine(name)
            guard request.matches(ChangeConfig.route) || request.matches(ReloadConfig.route) else {
                return APIResponse(remote: try await call(machine, request), to: request)
            }
            return APIResponse(remote: try await change(machine, request), to: request)
        } catch {
            // Commands recognize a release without plans by the original error.
            guard error == RemoteRoutes.localOnly, RemoteRoutes.requiredAccess(for: request) != nil,
                !request.matches(PlanConfig.route)
            else { return APIResponse(error) }
            return APIResponse(
                APIError(
                    .refused, "its release does not offer this operation to other machines",
                    fix: "upgrade it"))
        }
    }

    private func change(_ machine: NodeID, _ request: APIRequest) async throws(APIError) -> [UInt8]
    {
        do throws(APIError) {
            let response = try await call(machine, request)
            let confirmation = APIRequest(
                method: "POST", target: ConfirmConfig.path,
                body: request.matches(ChangeConfig.route) ? request.body : [])
            for attempt in 1...Self.confirmationAttempts {
                try? await Task.sleep(for: Self.settlingTime)
                do throws(APIError) {
                    _ = try await call(machine, confirmation)
                    break
                } catch {
                    guard error == .noResponse, attempt < Self.confirmationAttempts else {
                        throw error
                    }
                }
            }
            return response
        } catch {
            guard error == .noResponse else { throw error }
            throw APIError(
                .unavailable,
                "the machine stopped responding; it reverts an unconfirmed change within a minute",
                fix: "wait a minute, then check `edgevpn-swift config show --on MACHINE`")
        }
    }

    /// Returns the body of a successful response, as the machine sent it.
    func call(_ machine: NodeID, _ request: APIRequest) async throws(APIError) -> [UInt8] {
        do throws(APIError) {
            return try await exchange(with: machine, request)
        } catch {
            let access = RemoteRoutes.requiredAccess(for: request) ?? .read
            guard error == RemoteRoutes.missingGrant(access) else { throw error }
            let name = await runtime.read { node in
                let id = node.configuration.identity.node
                return node.hostnames[id] ?? id.short
            }
            throw RemoteRoutes.missingGrant(access, for: name)
        }
    }

    private func exchange(with machine: NodeID, _ request: APIRequest) async throws(APIError)
        -> [UInt8]
    {
        let bytes: [UInt8]
        if await runtime.read({ $0.configuration.identity.node }) == machine {
            var own = self
            own.caller = machine
            bytes = await RemoteRoutes.respond(to: request, on: own).callBody
        } else {
            do throws(CallFailure) {
                bytes = try await runtime.call(machine, request.callBody)
            } catch { throw APIError(error, request) }
        }
        let body = Array(bytes.dropFirst())
        guard bytes.first != 0 else { return body }
        guard let problem = try? decodeJSON(ErrorModel.self, from: body) else {
            throw .malformedResponse
        }
        throw APIError(problem.kind, problem.error, fix: problem.fix)
    }
}

extension APIError {
    fileprivate static let noResponse = APIError(
        .unavailable, "the machine does not respond",
        fix: "run `edgevpn-swift peers` to check its path")
    static let malformedResponse = APIError(
        .unavailable, "the machine sent a malformed response",
        fix: "use the same version on both machines")

    fileprivate init(_ failure: CallFailure, _ request: APIRequest) {
        self =
            switch failure {
            case .denied:
                RemoteRoutes.missingGrant(RemoteRoutes.requiredAccess(for: request) ?? .read)
            case .busy:
                APIError(
                    .unavailable, "too many calls are in progress",
                    fix: "try again in a few seconds")
            case .forgotten:
                APIError(.unavailable, "the node restarted during the call", fix: "try again")
            case .tooLarge:
                APIError(
                    .invalid,
                    "a remote request is limited to \(CallMessage.partSize) bytes, and its response to 2 MB",
                    fix: "change fewer options at once, or run the command on the machine")
            case .tooOld:
                APIError(
                    .unavailable, "the node is too old to manage",
                    fix: "upgrade it to 0.3.0 or later")
            case .offline:
                APIError(
                    .unavailable, "the machine is offline",
                    fix: "start it, or retire it with `edgevpn-swift forget`")
            case .timedOut: .noResponse
            }
    }
}
