import AccessPolicy
import AdminLog
import Configuration
import Cryptography
import HTTPAPI
import MeshBase
import MeshNode
import Operations
import Simulator
import Testing

@Suite("API access from other machines")
struct RemoteAccessTests {
    private static let readable: Set<String> = [
        "GET /metrics", "GET /v1/metrics", "GET /v1/status", "GET /v1/peers", "GET /v1/doctor",
        "GET /v1/config", "POST /v1/ping", "GET /v1/cluster", "GET /v1/cluster/upkeep",
        "GET /v1/cluster/snapshots", "GET /v1/access", ShowServerMove.route.description,
        "GET /v1/cluster/upgrade",
    ]
    private static let writable: Set<String> = readable.union([
        "POST /v1/config", "POST /v1/config/reload", "POST /v1/logs", "POST /v1/cluster/leave",
        "POST /v1/cluster/rejoin", "POST /v1/config/plan", "POST /v1/cluster/snapshots",
        RemoveMachine.route.description, PlanDeparture.route.description,
        MoveServers.route.description, "POST /v1/cluster/reboot", "POST /v1/cluster/upgrade",
    ])

    private let world = Simulation(options: SimulationOptions(seed: 1, machines: 6))

    @Test("The rejections that released nodes send are recognized")
    func releasedRejections() {
        func failure(_ error: String, fix: String) -> RemoteFailure {
            let json = #"{"error": "\#(error)", "fix": "\#(fix)", "kind": "refused"}"#
            return RemoteFailure(
                response: Array(json.utf8),
                to: APIRequest(method: "POST", target: "/v1/config", body: []))
        }
        #expect(
            failure(
                "this operation is not available from another machine",
                fix: "run it on the machine itself") == .unknownRoute)
        #expect(
            failure(
                "the caller has not been granted write access",
                fix: "run `edgevpn-swift access grant the caller write` with the admin key, or add "
                    + "a grant to the access policy") == .call(.denied))
        #expect(failure("a", fix: "b") == .operation(APIError(.refused, "a", fix: "b")))
    }

    @Test("Each kind of caller reaches exactly its routes")
    func routesByCaller() throws {
        world.run(until: world.now + .seconds(60))
        let members = try (0..<6).map { try #require(world.node(of: $0)).configuration.certificate }
        let (stranger, guest) = (key(1), key(2))
        _ = try world.perform(on: 0) { try $0.addGuest("phone", key: guest) }
        for (index, access) in [(2, MachineAccess.read), (3, .write), (4, .write), (5, .kubectl)] {
            try administer { try $0.grant(access.rawValue, to: members[index].nodeID) }
        }
        #expect(try routes(for: members[4].staticKey) == Self.writable)
        let kept = Dictionary(uniqueKeysWithValues: members.map { ($0.nodeID, Credential.token) })
        try administer {
            try $0.revoke(
                [members[4].nodeID: .token], keeping: kept, secret: SecretBytes(sha256([3])))
        }

        let table: [(Comment, StaticPublicKey, RemoteAccessLimit, Set<String>)] = [
            ("stranger", stranger, .write, []),
            ("guest", guest, .write, []),
            ("member", members[1].staticKey, .write, []),
            ("reader", members[2].staticKey, .write, Self.readable),
            ("writer", members[3].staticKey, .write, Self.writable),
            ("writer, remote-access read", members[3].staticKey, .read, Self.readable),
            ("writer, remote-access off", members[3].staticKey, .off, []),
            ("revoked writer", members[4].staticKey, .write, []),
            ("kubectl", members[5].staticKey, .write, ["POST /v1/cluster/certificates"]),
        ]
        for (caller, key, limit, expected) in table {
            #expect(try routes(for: key, limit: limit) == expected, caller)
        }
    }

    @Test(
        "A response from another machine has no control characters",
        arguments: ["/v1/status", "/metrics"])
    func responseStaysText(path: String) {
        let body = "{\"a\":\"x\u{1B}[2J\u{9B}\u{202E}y\"}"
        let text = APIResponse(
            remote: Array(body.utf8), to: APIRequest(method: "GET", target: path, body: [])
        ).text
        #expect(
            text.contains("y")
                && !text.unicodeScalars.contains { [0x1B, 0x9B, 0x202E].contains($0.value) })
    }

    @Test(
        "A server changes another machine only for a caller with write access that the machine accepts"
    )
    func changesThroughTheCluster() throws {
        world.run(until: world.now + .seconds(60))
        world.changeSettings(of: 2) { ($0.remoteAccess, $0.site) = (.read, "vault") }
        world.run(until: world.now + .seconds(30))
        let ids = try (0..<4).map { try #require(world.node(of: $0)).configuration.identity.node }
        func isAllowed(_ target: Int) throws -> Bool {
            try #require(world.node(of: 0)).refusalToChange("\(ids[target])", for: ids[3]) == nil
        }
        #expect(try !isAllowed(1))
        try administer { try $0.grant(MachineAccess.write.rawValue, to: ids[3]) }
        #expect(try [1, 2].map(isAllowed) == [true, false])
    }

    private func key(_ seed: UInt8) -> StaticPublicKey {
        StaticPrivateKey(SecretBytes(sha256([seed]))).publicKey
    }

    private func administer(_ build: (AdminSigner) throws -> AdminCommand) throws {
        let node = try #require(world.node(of: 0))
        let command = try build(
            AdminSigner(
                key: world.rootKey, meshID: node.configuration.token.meshID,
                state: node.adminLog.state, now: world.clock(of: 0).wall))
        #expect(world.perform(on: 0) { $0.trust.submit(command, &$0.context) }?.rejected == [:])
    }

    /// Sends a call for every route to machine 0, and returns the routes that it would run.
    private func routes(for caller: StaticPublicKey, limit: RemoteAccessLimit = .write) throws
        -> Set<String>
    {
        let original = try #require(world.node(of: 0))
        return Set(DocumentedRoute.all.map(\.route) + DocumentedRoute.internalRoutes).filter {
            route in
            var (node, actions) = (original, [NodeAction]())
            let frame = ControlFrame(
                kind: .call, requestID: 0,
                body: CallMessage(
                    id: 1,
                    .request(Array(route.replacing("NAME", with: "beta").prefix { $0 != "[" }.utf8))
                ).encoded)
            node.receive(
                .controlFrame(frame.encode(), from: caller), at: world.clock(of: 0), into: &actions)
            return actions.contains { action in
                guard case .call(.serve(let call)) = action,
                    let request = APIRequest(callBody: call.request)
                else { return false }
                return RemoteRoutes.refusal(of: request, granted: call.access, limit: limit) == nil
            }
        }
    }
}
