import ClusterHost
import Testing

@Suite("etcd version parsing")
struct EtcdVersionTests {
    @Test(
        "Learner support is detected from the version output",
        arguments: [
            ("etcd Version: 3.3.25\nGit SHA: Not provided", false),
            ("etcdctl version: 3.3.25\nAPI version: 2", false),
            ("etcd Version: 3.4.0-rc.1\nGo Version: go1.12", true), ("etcd Version: 4.0.1", true),
        ])
    func detectsLearnerSupport(_ output: String, _ hasLearners: Bool) {
        #expect(EtcdVersion(output: output)?.hasLearners == hasLearners)
    }

    @Test(
        "Malformed version output is rejected",
        arguments: [
            "", "\n", "Error: unknown flag: --version", "version: 3", "etcd Version: a.b.c",
        ])
    func rejectsMalformedVersion(_ output: String) {
        #expect(EtcdVersion(output: output) == nil)
    }
}
