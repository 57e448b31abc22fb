import JSONCoding
import Configuration
import HTTPAPI
import MeshBase
import MeshNode
import Runtime

/// Passes the requests of local clients to other machines.
extension RunningNode {
    /// Lets a change take effect on the network before it is confirmed.
    private static let settlingTime: Duration = .seconds(1)
    /// A change of only these options cannot affect the path to the machine, so it needs no time.
    private static let offPathOptions: [NodeOption] = [
        .dns, .dnsUpstream, .dnsRoute, .dnsClient, .dnsQueryLog, .dnsIntegration, .routeDNS,
        .hostname, .site, .keepBackups, .loadBalancer, .clusterPorts, .logLevel,
    ]
    private static let confirmationAttempts: Int = 4

    @Sendable func forward(to name: String, _ request: APIRequest) async -> APIResponse {
        do throws(APIError) {
            if let refusal = RemoteRoutes.refusal(
                of: request, granted: [.write, .backup], limit: .write)
            {
                throw refusal
            }
            let machine = try await runtime.read(MachineSelector.init).machine(name)
            guard request.matches(ChangeConfig.route) || request.matches(ReloadConfig.route) else {
                return APIResponse(remote: try await call(machine, request), to: request)
            }
            return APIResponse(remote: try await change(machine, request), to: request)
        } catch {
            return APIResponse(error)
        }
    }

    /// Returns the body of a successful response, as the machine sent it.
    func call(_ machine: NodeID, _ request: APIRequest) async throws(APIError) -> [UInt8] {
        do throws(RemoteFailure) {
            return try await exchange(with: machine, request)
        } catch {
            throw await apiError(for: error, request)
        }
    }

    private func change(_ machine: NodeID, _ request: APIRequest) async throws(APIError) -> [UInt8]
    {
        do throws(RemoteFailure) {
            let response = try await exchange(with: machine, request)
            try await confirm(request, on: machine)
            return response
        } catch {
            guard error == .call(.timedOut) else { throw await apiError(for: error, request) }
            throw APIError(
                .unavailable,
                "the machine stopped responding; it reverts an unconfirmed change within a minute",
                fix: "wait a minute, then check `edgevpn-swift config show --on MACHINE`")
        }
    }

    private func confirm(_ change: APIRequest, on machine: NodeID) async throws(RemoteFailure) {
        let confirmation = APIRequest(
            method: "POST", target: ConfirmConfig.path,
            body: change.matches(ChangeConfig.route) ? change.body : [])
        let options = try? decodeJSON(OptionChange.self, from: confirmation.body)
        let isOffPath = options?.affects(only: Self.offPathOptions) ?? false
        for attempt in 1...Self.confirmationAttempts {
            if !isOffPath { try? await Task.sleep(for: Self.settlingTime) }
            do throws(RemoteFailure) {
                _ = try await exchange(with: machine, confirmation)
                return
            } catch {
                guard error == .call(.timedOut), attempt < Self.confirmationAttempts else {
                    throw error
                }
            }
        }
    }

    private func exchange(with machine: NodeID, _ request: APIRequest) async throws(RemoteFailure)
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
            } catch { throw .call(error) }
        }
        let body = Array(bytes.dropFirst())
        guard bytes.first != 0 else { return body }
        throw RemoteFailure(response: body, to: request)
    }

    private func apiError(for failure: RemoteFailure, _ request: APIRequest) async -> APIError {
        switch failure {
        case .call(let cause):
            let name = await runtime.read { node in
                let id = node.configuration.identity.node
                return node.hostnames[id] ?? id.short
            }
            return APIError(cause, request, caller: name)
        case .unknownRoute:
            // Commands recognize a release without plans by the original error.
            guard !request.matches(PlanConfig.route) else { return RemoteRoutes.localOnly }
            return APIError(
                .refused, "its release does not offer this operation to other machines",
                fix: "upgrade it")
        case .operation(let error): return error
        }
    }
}

extension OptionChange {
    /// A later release may have options that this one does not know.
    fileprivate func affects(only options: [NodeOption]) -> Bool {
        unsetAll != true && names.allSatisfy(options.map(\.rawValue).contains)
    }
}

/// Why a request to another machine failed.
package enum RemoteFailure: Error, Hashable, Sendable {
    /// The request was not delivered, not answered or not authorized.
    case call(CallFailure)
    /// The machine's release does not offer the route to other machines.
    case unknownRoute
    case operation(APIError)

    /// Decodes an error response. Released nodes send no error code, so the texts of the two
    /// rejections below are part of the wire format.
    package init(response body: [UInt8], to request: APIRequest) {
        guard let model = try? decodeJSON(ErrorModel.self, from: body) else {
            self = .operation(.malformedResponse)
            return
        }
        let error = APIError(model.kind, model.error, fix: model.fix)
        let access = RemoteRoutes.requiredAccess(for: request) ?? .read
        self =
            switch error {
            case RemoteRoutes.localOnly: .unknownRoute
            case RemoteRoutes.missingGrant(access): .call(.denied)
            default: .operation(error)
            }
    }
}

extension APIError {
    static let malformedResponse = APIError(
        .unavailable, "the machine sent a malformed response",
        fix: "use the same version on both machines")

    fileprivate init(_ failure: CallFailure, _ request: APIRequest, caller: String) {
        self =
            switch failure {
            case .denied:
                RemoteRoutes.missingGrant(
                    RemoteRoutes.requiredAccess(for: request) ?? .read, for: caller)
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
            case .offline:
                APIError(
                    .unavailable, "the machine is offline",
                    fix: "start it, or retire it with `edgevpn-swift forget`")
            case .timedOut:
                APIError(
                    .unavailable, "the machine does not respond",
                    fix: "run `edgevpn-swift peers` to check its path")
            }
    }
}
