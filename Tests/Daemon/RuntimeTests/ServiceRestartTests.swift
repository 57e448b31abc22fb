import Runtime
import Testing

@Suite("Service restart detection")
struct ServiceRestartTests {
    @Test(
        "Only a systemd restart job for this unit counts as a restart",
        arguments: [
            ("812 edgevpn-swift.service restart running\n", true),
            ("812 edgevpn-swift.service stop running\n", false),
            ("812 other.service restart running\n", false), ("", false),
        ])
    func restart(jobs: String, isRestart: Bool) {
        for groups in [
            "0::/system.slice/edgevpn-swift.service\n",
            "1:name=systemd:/system.slice/edgevpn-swift.service\n0::/\n",
        ] {
            #expect(ServiceRestart.isUnderWay(groups: groups, jobs: jobs) == isRestart)
        }
        #expect(!ServiceRestart.isUnderWay(groups: "0::/user.slice\n", jobs: jobs))
    }
}
