import MeshNode
import Testing

@Suite("Names of Services, Ingresses and HTTPRoutes")
struct ServiceHostTests {
    private typealias JSON = ServiceCluster.JSON
    private var cluster = ServiceCluster()

    private mutating func ingress(_ name: String, _ hosts: [String], at addresses: [String]) {
        let rules = hosts.map { ["host": $0.hasSuffix(".org") ? $0 : "\($0).mesh.internal"] }
        cluster.ingresses.append(
            ServiceCluster.object(
                name, ["spec": ["rules": rules], "status": ServiceCluster.status(addresses)]))
    }

    @Test("An Ingress gets its free, valid hosts in the zone, and the others are reported")
    mutating func ingressHosts() throws {
        cluster.environment.reservedNames = ["api"]
        cluster.expose(
            "a", at: "10.1.0.2", metadata: ["annotations": [ServicePlan.nameAnnotation: "Shop"]])
        let many = (1...20).map { "h\($0)" }
        ingress("i", ["wiki", "*.apps", "*", "example.org"] + many, at: ["10.1.0.3"])
        ingress("j-paths", ["wiki"], at: ["10.1.0.3"])
        ingress("k-taken", ["shop", "a.n.svc", "api"], at: ["10.1.0.3"])
        ingress("l-waiting", ["later"], at: [])
        let plan = try cluster.plan()
        #expect(plan["i"]?.aliases == ["wiki", "*.apps", "*"] + many)
        #expect(plan.complaints.keys.sorted() == ["k-taken", "l-waiting"])
        #expect(plan.complaints["k-taken"]?.contains("\"shop\" belongs to the Service n/a") == true)
        #expect(plan.complaints["k-taken"]?.contains("\"api\"") == true)
        #expect(plan.outcomes.filter(\.isRefusal).count == 1)
    }

    @Test("The name annotation takes a list, and full names")
    mutating func annotation() throws {
        let names = "a1,a2 full.mesh.internal, dot.mesh.internal.,bad_name"
        cluster.expose(
            "a", at: "10.1.0.2", metadata: ["annotations": [ServicePlan.nameAnnotation: names]])
        let plan = try cluster.plan()
        #expect(plan["a"]?.aliases == ["a1", "a2", "full", "dot"])
        #expect(plan.complaints["a"]?.contains("bad_name") == true)
    }

    @Test("With ServiceLB, hosts resolve to the mesh address of the controller's Service")
    mutating func throughServiceLB() throws {
        let machines = ["10.1.0.11", "10.1.0.12"]
        for (name, port) in [("mqtt", 1883), ("traefik", 80)] {
            cluster.expose(name, port: port)
            cluster.setStatus(of: name, to: machines)
        }
        ingress("wiki", ["wiki"], at: machines)
        let listener: JSON = ["name": "web", "port": 8000, "hostname": "all.mesh.internal"]
        cluster.gateways = [
            ServiceCluster.object(
                "gateway",
                [
                    "spec": ["listeners": [listener]],
                    "status": ["addresses": [["value": machines[0]]]],
                ])
        ]
        for (name, hostnames, accepted) in [
            ("blog", ["blog.mesh.internal"], "True"), ("any", [], "True"),
            ("denied", ["denied.mesh.internal"], "False"),
        ] {
            let parent: JSON = [
                "parentRef": ["name": "gateway"],
                "conditions": [["type": "Accepted", "status": accepted]],
            ]
            cluster.routes.append(
                ServiceCluster.object(
                    name, ["spec": ["hostnames": hostnames], "status": ["parents": [parent]]]))
        }
        let plan = try cluster.settle()
        let address = try #require(plan.address(of: "traefik"))
        #expect(!machines.contains(address))
        #expect(["wiki", "blog", "any"].allSatisfy { plan.address(of: $0) == address })
        #expect(plan["any"]?.aliases == ["all"] && Array(plan.complaints.keys) == ["denied"])
    }

    @Test("An Ingress that does not fit into the ledger is reported")
    mutating func tooLong() throws {
        ingress(
            "i", (1...100).map { String(repeating: "a", count: 50) + "\($0)" }, at: ["10.1.0.3"])
        #expect(try cluster.plan().outcomes.map(\.reason) == [.limitReached])
    }
}
