import ClusterHost
import LinuxIO
import Testing

@Suite("The datastore's systemd scope")
struct SystemdScopeTests {
    @Test(
        "A slow systemd still gives the datastore a scope, and one that rejects the probe does not")
    func slowProbe() {
        var killed = CommandOutput(status: 137)
        killed.timedOut = true
        let late = CommandOutput(
            status: 1, errors: "Failed to start transient scope unit: Connection timed out")
        let rejected = CommandOutput(status: 1, errors: "Failed to connect to bus: No such file")
        #expect([killed, late, rejected].map(SystemdScope.isAvailable) == [true, true, false])
    }
}
