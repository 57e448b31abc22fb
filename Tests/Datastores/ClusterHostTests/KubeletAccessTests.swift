import ClusterHost
import ClusterModel
import Glibc
import MeshBase
import Prerequisites
import Testing

/// Since Kubernetes 1.32, a kubelet may read only its own Node.
@Suite("Restricted kubelet access", .serialized, .needsDatastorePrograms) struct KubeletAccessTests
{
    enum Kind: String, CaseIterable {
        case k0s
    }

    private func datastore(_ kind: Kind, _ scratch: ScratchDirectory) -> DatastoreRunner {
        switch kind {
        case .k0s:
            var k0s = K0sSettings()
            k0s.program = scratch.path + "/program"
            k0s.dataDirectory = scratch.path + "/data"
            return .k0s(k0s)
        }
    }

    @Test(
        "An agent that can read only its own Node is healthy and learns the servers from the mesh",
        arguments: Kind.allCases)
    func agentWithRestrictedAccessIsHealthy(_ kind: Kind) {
        let scratch = ScratchDirectory()
        run(["/bin/mkdir", "-p", scratch.path + "/cluster", scratch.path + "/data/agent"])
        let api = FakeAPI(in: scratch.path)
        api.writeKubeconfig(scratch.path + "/data/kubelet.conf")
        write(scratch.path + "/forbid-lists", "")
        write(scratch.path + "/nodes", "n1-111111 1-0 10.1.0.1 <none> <none> True <none> <none>\n")
        write(scratch.path + "/data/agent/kubelet.kubeconfig", "")
        write(scratch.path + "/cluster/agent-token", "secret\n")
        write(
            scratch.path + "/cluster/record",
            """
            version=1
            phase=agent
            generation=1
            authority=\(String(repeating: "0", count: 64))
            node=\(String(repeating: "1", count: 64))
            name=n1-111111
            address=10.1.0.1
            member=0
            endpoints=127.0.0.2

            """)
        write(
            scratch.path + "/program",
            """
            #!/bin/sh
            case "$*" in
            worker* | agent*) exec sleep 600 ;;
            *) exit 1 ;;
            esac

            """)
        run(["/bin/chmod", "755", scratch.path + "/program"])
        var executor = settings(scratch.path + "/cluster", key: 83)
        executor.runner = datastore(kind, scratch)
        let box = ReportBox()
        let daemon = ClusterExecutor(settings: executor) { box.put($0) }
        daemon.execute(.restartExisting())
        let started = box.next()
        guard case .running(_, .agent) = started else {
            Issue.record("\(String(describing: started))")
            return
        }
        daemon.execute(.probe(servers: [.v4(0x7F00_0003)], site: "berlin", isSiteExplicit: true))
        let seen = box.next()
        guard case .observed(let observation) = seen else {
            Issue.record("\(String(describing: seen))")
            return
        }
        #expect(observation.clients.map(\.name) == ["n1-111111"])
        #expect(api.requests.contains("GET /api/v1/nodes/n1-111111"))
        #expect(api.requests.contains(/PATCH .*n1-111111 .*kubernetes.io.zone": ?"berlin"/))
        let record = run(["/bin/cat", scratch.path + "/cluster/record"]).output
        #expect(record.contains("endpoints=127.0.0.3\n"), "\(record)")
        daemon.execute(.stop(reason: "the test ends"))
        daemon.shutDown()
    }
}
