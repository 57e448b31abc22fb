import Foundation
import MeshBase
import MeshNode
import NetAddress

/// A Kubernetes API in memory, and one server that carries out its plans.
struct ServiceCluster {
    typealias JSON = [String: Any]

    var environment: ServicePlan.Environment
    /// By name. All objects are in the namespace `n`, unless they specify another.
    var services: [String: JSON] = [:]
    var slices: [JSON] = []
    var ingresses: [JSON] = []
    var gateways: [JSON] = []
    var routes: [JSON] = []
    /// The API server's reason to reject every new Service.
    var quota: String?
    private(set) var writes: ServiceWrites = ServiceWrites()
    private(set) var performed: [ServicePlan.Change] = []
    private var version: Int = 0

    init() {
        environment = .init(
            zone: "mesh.internal",
            range: IPPrefix(.v4(0x0A01_0000), length: 16) ?? IPPrefix(host: .v4(0)))
    }

    static func object(_ name: String, metadata: JSON = [:], _ fields: JSON) -> JSON {
        let base: JSON = ["name": name, "namespace": "n", "uid": "uid-\(name)"]
        return fields.merging(["metadata": base.merging(metadata) { $1 }]) { $1 }
    }

    static func status(_ addresses: [String], hostname: String? = nil) -> JSON {
        let entries = addresses.map { ["ip": $0, "hostname": hostname].compactMapValues { $0 } }
        return ["loadBalancer": ["ingress": entries]]
    }

    /// Adds a LoadBalancer Service. `at` is the mesh's address in its status.
    mutating func expose(
        _ name: String, port: Int = 80, at address: String? = nil, metadata: JSON = [:],
        spec: JSON = [:]
    ) {
        let base: JSON = [
            "type": "LoadBalancer", "selector": ["app": name],
            "ports": [
                ["port": port, "protocol": "TCP", "targetPort": "http", "nodePort": 30_000] as JSON
            ],
        ]
        services[name] = Self.object(name, metadata: metadata, ["spec": base.merging(spec) { $1 }])
        setStatus(of: name, to: address.map { [$0] } ?? [], hostname: "\(name).n.svc.mesh.internal")
    }

    mutating func setStatus(of name: String, to addresses: [String], hostname: String? = nil) {
        version += 1
        var metadata = services[name]?["metadata"] as? JSON ?? [:]
        metadata["resourceVersion"] = "\(version)"
        services[name]?["metadata"] = metadata
        services[name]?["status"] = Self.status(addresses, hostname: hostname)
    }

    func plan() throws -> ServicePlan {
        func decode(_ objects: [JSON]) throws -> [ServiceObject] {
            try JSONDecoder().decode(
                [ServiceObject].self, from: JSONSerialization.data(withJSONObject: objects))
        }
        var objects = ServicePlan.Objects()
        (objects.services, objects.slices) = try (decode(Array(services.values)), decode(slices))
        (objects.ingresses, objects.gateways) = try (decode(ingresses), decode(gateways))
        objects.routes = try decode(routes)
        return ServicePlan(objects, in: environment, claims: writes.claims)
    }

    /// Plans and writes until nothing is due, or ten times. `rival` runs after each round of writes.
    @discardableResult
    mutating func settle(rival: (inout ServiceCluster) -> Void = { _ in }) throws -> ServicePlan {
        for _ in 0..<10 {
            let plan = try plan()
            writes.adopt(plan)
            environment.published = [:]
            for service in plan.services where service.kind == .balanced {
                environment.published["n/\(service.name)"] = service.addresses.first
            }
            let due = writes.dueChanges(at: .zero)
            guard !due.isEmpty else { return plan }
            for change in due { writes.record(try perform(change), to: change, at: .zero) }
            rival(&self)
        }
        return try plan()
    }

    private mutating func perform(_ change: ServicePlan.Change) throws -> ServiceWrites.Response {
        performed.append(change)
        switch change.action {
        case .assign(let name, _, let address, let hostname):
            setStatus(of: name, to: ["\(address)"], hostname: hostname)
        case .release(let name, _): setStatus(of: name, to: [])
        case .setExternalIP(let name, let address):
            var spec = services[name]?["spec"] as? JSON
            spec?["externalIPs"] = address.map { ["\($0)"] }
            services[name]?["spec"] = spec
        case .deleteCompanion(let name, _): services[name] = nil
        case .apply(let companion):
            if let quota { return .rejected(quota) }
            let manifest = try JSONSerialization.jsonObject(with: JSONEncoder().encode(companion))
            services[companion.metadata.name, default: [:]].merge(manifest as? JSON ?? [:]) { $1 }
        }
        return .accepted
    }
}

extension ServicePlan {
    subscript(name: String) -> MeshService? { services.first { $0.name == name } }

    func address(of name: String) -> String? { self[name]?.addresses.first?.description }

    /// The text of each outcome that has a fix, by the object's name.
    var complaints: [String: String] {
        Dictionary(outcomes.filter { $0.fix != nil }.map { ($0.object.name, $0.text) }) { $0 + $1 }
    }
}
