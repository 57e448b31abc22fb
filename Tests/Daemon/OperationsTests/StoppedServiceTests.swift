import MeshBase
import Operations
import ProcessSupport
import Testing

@Suite("Findings about a service that is not running")
struct StoppedServiceTests {
    private let unreachable = Diagnostic(
        code: "node-unreachable", level: .problem, text: "t", remedy: Remedy())
    private let failed: String = "Result=exit-code\nExecMainStatus=3\nActiveState=failed\n"

    @Test("Configuration errors and a missing token are reported instead of the failed unit")
    func causes() {
        var service = StoppedService(.systemd)
        service.errors = [
            ConfigError(path: "/c.yaml", line: 7, message: "m", fix: "f"),
            ConfigError(path: InstalledService.tokenFile, message: "m", fix: "f"),
        ]
        #expect(service.findings(explaining: unreachable).map(\.code).contains("token-invalid"))
        service.hasTokenFile = false
        service.unitState = failed
        let findings = service.findings(explaining: unreachable)
        #expect(findings.map(\.code) == ["config-invalid", "token-missing", "node-unreachable"])
        #expect(findings.first?.text == "the service cannot start: /c.yaml:7: m")
        #expect(findings.last?.remedy.text.hasSuffix("`systemctl restart edgevpn-swift`") == true)
    }

    @Test("A failed unit is reported with its exit status and its log")
    func failedUnit() {
        var service = StoppedService(.systemd)
        service.unitState = failed
        let first = service.findings(explaining: unreachable).first
        #expect(first?.text == "the service has failed (exit status 3)")
        #expect(first?.remedy.text == "read the log with `journalctl -e -u edgevpn-swift`")
        service.unitState = "ActiveState=activating\nSubState=auto-restart\nResult=watchdog\n"
        #expect(
            service.findings(explaining: unreachable).first?.text
                == "the service keeps failing (watchdog)")
    }

    @Test("The cause that `up` recorded replaces the unit's exit status")
    func recordedFailure() {
        var service = StoppedService(.systemd)
        service.unitState = failed
        service.failures = StartFailure.all(in: NodeServiceError.otherMesh(path: "/s"))
        let first = service.findings(explaining: unreachable).first
        #expect(first?.text == "the service failed: /s holds the state of a different mesh")
        #expect(
            first?.remedy.steps[0].action == .shell("edgevpn-swift leave-mesh --state-dir /s"))
        #expect(first?.remedy.steps[0].followUps == [.shell("systemctl restart edgevpn-swift")])
    }

    @Test(
        "A service that is disabled or masked is also enabled",
        arguments: [
            ("enabled", "systemctl start"), ("disabled", "systemctl enable --now"),
            ("masked", "systemctl unmask edgevpn-swift && systemctl enable --now"),
        ])
    func notEnabled(state: String, command: String) {
        var service = StoppedService(.systemd)
        service.unitState = "ActiveState=inactive\nUnitFileState=\(state)\n"
        let step = service.findings(explaining: unreachable).last?.remedy.steps.first
        #expect(step?.action == .shell("\(command) edgevpn-swift"))
    }

    @Test("Without a known cause, the fix points to the log, or to sudo if nothing was checked")
    func noCause() {
        var service = StoppedService(.openRC)
        #expect(
            service.findings(explaining: unreachable).map(\.remedy.text) == [
                "run `rc-service edgevpn-swift start`; if the service does not start, read the log with "
                    + "`tail /var/log/edgevpn-swift.log`"
            ])
        service.isChecked = false
        let fix = service.findings(explaining: unreachable).first?.remedy.text
        #expect(fix?.hasSuffix("`sudo edgevpn-swift doctor`") == true)
    }

    @Test("A running service reports what would make its next start fail or unsafe")
    func nextStart() {
        var service = StoppedService(.systemd)
        #expect(service.nextStartFindings.isEmpty)
        service.errors = [ConfigError(path: "config.yaml", message: "unknown key", fix: "f")]
        service.hasTokenFile = false
        service.writablePaths = ["/etc/edgevpn"]
        let findings = service.nextStartFindings
        #expect(findings.map(\.code) == ["config-invalid", "token-missing", "config-writable"])
        #expect(findings.allSatisfy { $0.level == .problem && $0.fix != nil })
    }

    @Test("A running service reports that its binary has been deleted")
    func deletedBinary() {
        var service = StoppedService(.systemd)
        #expect(service.binary == nil)
        service.unitState = "ExecStart={ path=/opt/my bin/vpn ; argv[]=/opt/my bin/vpn up ; pid=7 }"
        #expect(service.binary == "/opt/my bin/vpn" && service.nextStartFindings.isEmpty)
        service.hasBinary = false
        #expect(service.nextStartFindings.map(\.code) == ["service-binary-missing"])
    }

    @Test("A running service without a socket is restarted first")
    func deletedSocket() {
        var service = StoppedService(.systemd)
        service.unitState = "ActiveState=active"
        let step = service.findings(explaining: unreachable).last?.remedy.steps.first
        #expect(step?.action == .shell("systemctl restart edgevpn-swift"))
    }
}
