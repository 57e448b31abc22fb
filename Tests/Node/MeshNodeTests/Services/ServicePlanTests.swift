import MeshBase
import MeshNode
import NetAddress
import Testing

@Suite("Addresses of Kubernetes Services")
struct ServicePlanTests {
    private var cluster = ServiceCluster()
    private let finalizer: ServiceCluster.JSON = [
        "finalizers": ["service.kubernetes.io/load-balancer-cleanup"]
    ]

    @Test("A Service keeps its address unless it is taken or outside the mesh")
    mutating func addresses() throws {
        cluster.environment.reserved = [.v4(0x0A01_0001)]
        for (name, address) in zip(
            ["a", "b", "c", "d", "e"], ["10.1.0.2", "10.1.0.2", "10.1.0.1", "192.0.2.1", nil])
        {
            cluster.expose(name, at: address)
        }
        cluster.expose("private", spec: ["type": "ClusterIP"])
        let plan = try cluster.plan()
        #expect(plan.services.map(\.dnsName) == ["a.n.svc"])
        #expect(plan.changes.map(\.subject.name) == ["b", "c", "d", "e"])
    }

    @Test("A Service of another load balancer gets a mesh address, and keeps its status")
    mutating func companions() throws {
        cluster.expose("pending", metadata: finalizer)
        cluster.expose("served")
        cluster.setStatus(of: "served", to: ["192.0.2.1"])
        cluster.expose("classed", spec: ["loadBalancerClass": "other"])
        cluster.expose("classed-mesh", spec: ["type": "ClusterIP"])
        cluster.expose("later")
        let plan = try cluster.settle()
        #expect(plan.services.map(\.name) == ["classed", "later", "pending", "served"])
        #expect(plan.services.allSatisfy { $0.kind == .balanced } && plan.changes.isEmpty)
        #expect(plan.services.map(\.exposure) == [[], [], [], .otherBalancer])
        #expect(plan["pending"]?.ports.map(\.nodePort) == [30_000])
        let written = cluster.performed.compactMap { change -> String? in
            if case .assign(let name, _, _, _) = change.action {
                String(name.prefix(13))
            } else {
                nil
            }
        }
        #expect(Set(written) == ["classed-mesh-", "later", "pending-mesh", "served-mesh"])
    }

    @Test("A companion follows its Service, and is deleted with it")
    mutating func companionFollows() throws {
        cluster.expose("web", metadata: finalizer)
        let address = try cluster.settle().address(of: "web")
        cluster.expose(
            "web", port: 81, metadata: finalizer, spec: ["externalTrafficPolicy": "Local"])
        #expect(try cluster.settle().address(of: "web") == address)
        let spec = cluster.services["web-mesh"]?["spec"] as? ServiceCluster.JSON
        let port = (spec?["ports"] as? [ServiceCluster.JSON])?.first
        #expect(spec?["externalTrafficPolicy"] as? String == "Local")
        #expect(port?["port"] as? Int == 81 && port?["nodePort"] == nil)
        cluster.expose("web", spec: ["type": "ClusterIP"])
        try cluster.settle()
        #expect(Array(cluster.services.keys) == ["web"])
    }

    @Test("A status that another controller clears is written only once")
    mutating func clearedStatus() throws {
        cluster.expose("web")
        let plan = try cluster.settle { $0.setStatus(of: "web", to: []) }
        #expect(plan["web"]?.kind == .balanced && plan.changes.isEmpty)
        #expect(cluster.performed.count == 3 && cluster.services["web-mesh"] != nil)
    }

    @Test("A Service stays published at its address while ServiceLB has cleared its companion")
    mutating func clearedCompanion() throws {
        func externalIPs(_ cluster: ServiceCluster) -> [String]? {
            (cluster.services["web-mesh"]?["spec"] as? ServiceCluster.JSON)?["externalIPs"]
                as? [String]
        }
        cluster.environment.published = ["n/web": .v4(0x0A01_0009)]
        cluster.expose("web", metadata: finalizer)
        try cluster.settle()
        #expect(externalIPs(cluster) == ["10.1.0.9"])
        cluster.setStatus(of: "web-mesh", to: [])
        let plan = try cluster.plan()
        #expect(plan.address(of: "web") == "10.1.0.9" && plan.changes.count == 1)
        cluster.services["web-mesh"] = nil
        #expect(try cluster.plan().address(of: "web") == "10.1.0.9")
        try cluster.settle()
        cluster.expose(
            "web", metadata: finalizer, spec: ["loadBalancerSourceRanges": ["10.1.0.1/32"]])
        let unpinned = ServicePlan.Change.Action.setExternalIP(name: "web-mesh", address: nil)
        #expect(try cluster.plan().changes.map(\.action).contains(unpinned))
    }

    @Test("A Service for which ServiceLB takes the machines' DNS port is reported")
    mutating func dnsPort() throws {
        cluster.environment.reserved = [.v4(0x0A01_0001)]
        for (name, address) in [("servicelb", "10.1.0.1"), ("metallb", "192.0.2.1")] {
            cluster.expose(name, port: 53)
            cluster.setStatus(of: name, to: [address])
        }
        #expect(try Array(cluster.settle().complaints.keys) == ["servicelb"])
    }

    @Test("With load-balancer: class, the mesh gives up the Services without its class")
    mutating func classOnly() throws {
        cluster.expose("direct")
        cluster.expose("other")
        cluster.setStatus(of: "other", to: ["192.0.2.1"])
        cluster.expose("ours", spec: ["loadBalancerClass": ServicePlan.loadBalancerClass])
        try cluster.settle()
        cluster.environment.classOnlyServers = ["alpha"]
        let plan = try cluster.settle()
        #expect(plan.services.map(\.kind) == [.external, .balanced] && cluster.services.count == 3)
        #expect(plan.outcomes.map(\.reason) == [.excluded, .excluded, .published])
        cluster.environment.classOnlyServers = []
        #expect(try cluster.settle()["direct"] != nil && cluster.services["direct-mesh"] == nil)
    }

    @Test("A rejected companion is reported, is not retried at once, and delays no other Service")
    mutating func rejection() throws {
        cluster.quota = "exceeded quota"
        cluster.expose("a", metadata: finalizer)
        cluster.expose("b")
        #expect(try cluster.settle().services.map(\.name) == ["b"] && cluster.performed.count == 2)
        var writes = cluster.writes
        #expect(writes.takeEvents(at: .zero).map(\.reason) == [.published, .notServed])
        #expect(writes.takeEvents(at: .zero + .seconds(60)).isEmpty)
        #expect(writes.takeEvents(at: .zero + .seconds(3_600)).map(\.reason) == [.notServed])
        #expect(writes.dueChanges(at: .zero + .seconds(60)).count == 1)
    }

    @Test("Services that request one address share it if their ports differ")
    mutating func sharedAddress() throws {
        let request: ServiceCluster.JSON = ["loadBalancerIP": "10.1.0.53"]
        let udp: ServiceCluster.JSON = [
            "ports": [["port": 53, "protocol": "UDP"] as ServiceCluster.JSON]
        ]
        cluster.expose("a-tcp", port: 53, at: "10.1.0.7", spec: request)
        cluster.expose("b-udp", metadata: finalizer, spec: request.merging(udp) { $1 })
        cluster.expose("c-same", port: 53, spec: request)
        cluster.expose("d-local", spec: request.merging(["externalTrafficPolicy": "Local"]) { $1 })
        cluster.expose("e-foreign", port: 1, metadata: ["namespace": "other"], spec: request)
        let plan = try cluster.settle()
        let sharing = plan.services.filter { $0.addresses == [.v4(0x0A01_0035)] }
        #expect(sharing.map(\.name) == ["a-tcp", "b-udp"] && plan.services.count == 5)
        #expect(plan.complaints["c-same"]?.hasSuffix("the same TCP port 53") == true)
        #expect(plan.complaints["d-local"]?.contains("other pods") == true)
        #expect(plan.complaints["e-foreign"]?.hasSuffix("another namespace") == true)
    }

    @Test(
        "A request that cannot be granted is reported, and the Service keeps its address",
        arguments: ["10.1.0.1", "10.1.0.0", "10.1.255.255", "192.0.2.1", "fd00::1", "x\n"])
    mutating func refusedAddress(text: String) throws {
        cluster.environment.reserved = [.v4(0x0A01_0001)]
        cluster.expose(
            "a", at: "10.1.0.2", metadata: ["annotations": [ServicePlan.addressAnnotation: text]])
        let plan = try cluster.settle()
        #expect(plan.address(of: "a") == "10.1.0.2")
        #expect(plan.complaints["a"]?.contains("\n") == false)
    }

    @Test("Only machines with a ready endpoint serve a Service")
    mutating func readyMachines() throws {
        cluster.environment.machines = [
            "up": NodeID(.zero), "down": NodeID(Bytes32(word0: 1, word1: 0, word2: 0, word3: 0)),
        ]
        let endpoints: [ServiceCluster.JSON] = [
            ["nodeName": "up"], ["nodeName": "down", "conditions": ["ready": false]],
        ]
        cluster.slices = [
            ServiceCluster.object(
                "a-1", metadata: ["labels": ["kubernetes.io/service-name": "a"]],
                ["endpoints": endpoints])
        ]
        cluster.expose("a", at: "10.1.0.2")
        #expect(try cluster.plan().services.map(\.machines) == [[0]])
    }

    @Test("Services up to the limit get distinct addresses, and the rest are reported")
    mutating func limit() throws {
        for number in 0..<ServicePlan.limit + 3 { cluster.expose("s\(number)") }
        let plan = try cluster.plan()
        let addresses = plan.changes.compactMap { change -> IPAddress? in
            if case .assign(_, _, let address, _) = change.action { address } else { nil }
        }
        #expect(Set(addresses).count == ServicePlan.limit && plan.complaints.count == 3)
    }
}
