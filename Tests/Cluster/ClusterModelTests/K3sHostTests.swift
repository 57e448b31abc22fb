import ClusterModel
import Testing

@Suite("Datastore exit causes")
struct DatastoreLogTests {
    @Test(
        "The cause of an exit is extracted from the log",
        arguments: [
            ("level=info\npanic: boom\n\tpanic: again\n\ngoroutine 1:\nmain.go:1\n", "panic: boom"),
            ("fatal error: out of memory\n\nruntime stack:\n", "fatal error: out of memory"),
            ("time=\"t\" level=fatal msg=\"no\"\nI0101 1 stopping\n", "level=fatal msg=\"no\""),
            ("F0101 12:00 lost\ngoroutine 1:\n", "F0101 12:00 lost"),
            (
                "level=error Shutdown request received: x\nlevel=info done\n",
                "level=error Shutdown request received: x"
            ),
            ("first\nlast\n", "last"),
            (
                #"{"level":"info","msg":"sent a snapshot"}"#,
                "it logged no cause; its last entry is: sent a snapshot"
            ),
            (
                "panic: old\nlevel=info msg=x\nevpn-supervise: killed by signal 9\n",
                "killed by SIGKILL, from a user or the kernel's OOM killer"
            ),
            ("level=info msg=x\nevpn-supervise: killed by signal 15\n", "killed by signal 15"),
            ("panic: bad page\nevpn-supervise: killed by signal 6\n", "panic: bad page"),
            ("level=info msg=x\ngoroutine 9 [select]:\nmain.run(0x1)\n", "level=info msg=x"),
            ("SIGABRT: abort\ngoroutine 0 [idle]:\nrax 0x0\n", "SIGABRT: abort"),
            (
                "0xc000, 0x1)\n\t/src/a.go:1 +0x1\ncreated by main.run\n\t/src/a.go:2 +0x2\n",
                "it crashed; its log has the cause before the stack dump"
            ),
            (
                "Error: proxy http://me:p%40ss@proxy:3128 failed\n",
                "Error: proxy http://***@proxy:3128 failed"
            ),
        ])
    func extractsExitCause(log: String, cause: String) {
        #expect(DatastoreLog.exitCause(in: log) == cause)
    }

    @Test("A panic from an earlier run is not reported as the cause")
    func ignoresPanicFromEarlierRun() {
        let log = "panic: old\n" + String(repeating: "level=info msg=fine\n", count: 60)
        #expect(DatastoreLog.exitCause(in: log)?.hasPrefix("it logged no cause") == true)
        let killed = "k3s.service: Main process exited, code=killed, status=9/KILL"
        let journal = """
            panic: old
            k3s.service: Main process exited, code=exited, status=2/INVALIDARGUMENT
            Starting k3s.service - Lightweight Kubernetes...
            level=info msg=fine
            \(killed)
            k3s.service: Failed with result 'signal'.
            """
        let lines = journal.split(separator: "\n")
        #expect(DatastoreLog.exitCause(inJournal: lines, unit: "k3s.service") == killed)
    }
}

@Suite("K3s host configuration")
struct K3sHostConfigurationTests {
    @Test("No variable is set without a proxy")
    func withoutAProxyNoVariableIsSet() {
        let proxy = ProxyVariables(environment: ["NO_PROXY": "a", "HTTP_PROXY": "", "HOME": "/"])
        #expect(proxy.environment(exempting: ["b"]).isEmpty)
    }

    @Test("containerd's own NO_PROXY list is extended too")
    func extendsContainerdNoProxy() {
        let proxy = ProxyVariables(environment: [
            "CONTAINERD_https_proxy": "p", "CONTAINERD_NO_PROXY": "a",
        ])
        #expect(
            proxy.environment(exempting: ["b"]) == [
                "CONTAINERD_NO_PROXY=a,b", "CONTAINERD_https_proxy=p", "CONTAINERD_no_proxy=a,b",
                "NO_PROXY=b", "no_proxy=b",
            ])
    }
}

@Suite("Pod firewall cleanup")
struct PodFirewallTests {
    @Test("Cleanup keeps the rules of other CNI networks and the shared chains")
    func cleanupKeepsOtherCNIRules() {
        let saved = #"""
            *nat
            :PREROUTING ACCEPT [0:0]
            :CNI-DN-1 - [0:0]
            :CNI-DN-2 - [0:0]
            :CNI-HOSTPORT-DNAT - [0:0]
            -A PREROUTING -j CNI-HOSTPORT-DNAT
            -A CNI-HOSTPORT-DNAT -m comment --comment "dnat name: \"cbr0\" id: \"a\"" -j CNI-DN-1
            -A CNI-HOSTPORT-DNAT -m comment --comment "dnat name: \"podman\" id: \"b\"" -j CNI-DN-2
            COMMIT
            *filter
            :INPUT ACCEPT [0:0]
            -A INPUT -m comment --comment "allow flannel and KUBE-API" -j ACCEPT
            COMMIT
            """#
        let expected = #"""
            *nat
            -D CNI-HOSTPORT-DNAT -m comment --comment "dnat name: \"cbr0\" id: \"a\"" -j CNI-DN-1
            -F CNI-DN-1
            -X CNI-DN-1
            COMMIT

            """#
        #expect(PodFirewall.removal(from: saved, network: "cbr0") == expected)
        #expect(PodFirewall.removal(from: saved, network: "other") == nil)
    }
}
