import ClusterHost
import Glibc
import MeshBase
import Prerequisites
import Testing

/// Runs K3s as a unit against a fake systemctl that records its calls. `systemd-analyze verify`
/// checks the drop-ins.
@Suite("systemd service", .needs("systemd-analyze"))
struct SystemdTests {
    /// systemd's directories, a unit like the K3s installer's, and the fake systemctl.
    private final class Machine {
        let scratch = ScratchDirectory()
        var etc: String { scratch.path + "/etc" }
        var transient: String { scratch.path + "/run" }
        var bound: String { transient + "/k3s.service.d/91-edgevpn-bound.conf" }
        let service: SystemdService

        init(daemonUnit: String? = "edgevpn.service") {
            var systemPaths = SystemdService.SystemPaths(daemonUnit: daemonUnit)
            systemPaths.systemctl = scratch.path + "/systemctl"
            systemPaths.journalctl = scratch.path + "/journalctl"
            systemPaths.persistent = scratch.path + "/etc"
            systemPaths.transient = scratch.path + "/run"
            service = SystemdService(
                systemPaths: systemPaths,
                gate: ["/bin/true", "cluster", "may-start", "--state-dir", "/a b/100%"])
            run(["/bin/mkdir", etc, transient])
            write(
                scratch.path + "/systemctl",
                """
                #!/bin/sh
                cd \(scratch.path)
                echo "$*" >>calls
                case "$1" in
                start) echo active >state ;;
                stop) echo inactive >state; echo dead >substate ;;
                show) case "$2" in
                    *=LoadState) [ -e etc/$3 ] && echo LoadState=loaded || echo LoadState=not-found ;;
                    *=SubState) echo "SubState=$(cat substate 2>/dev/null)" ;;
                    *=NRestarts) echo "NRestarts=$(cat restarts 2>/dev/null)" ;;
                    *=ActiveState) echo "ActiveState=$(cat state 2>/dev/null)" ;;
                    *=ActiveEnterTimestampMonotonic) echo "$(echo $2 | cut -d= -f2)=$(cat entered)" ;;
                    *=StateChangeTimestampMonotonic) echo "$(echo $2 | cut -d= -f2)=$(cat entered)" ;;
                    *) echo "Job=0" ;;
                    esac ;;
                esac

                """)
            write(scratch.path + "/journalctl", "#!/bin/sh\ntac \(scratch.path)/journal\n")
            run(["/bin/chmod", "755", scratch.path + "/systemctl", scratch.path + "/journalctl"])
            write(scratch.path + "/entered", "0\n")
            let unit = { (type: String) in
                "[Service]\nType=\(type)\nExecStart=/bin/true server\nRestart=always\n"
            }
            write(etc + "/k3s.service", unit("notify"))
            write(etc + "/edgevpn.service", unit("notify"))
        }

        func read(_ path: String) -> String { run(["/bin/cat", path]).output }

        /// The systemctl calls, excluding `show`.
        var calls: [String] {
            read(scratch.path + "/calls").split(separator: "\n").map(String.init)
                .filter { !$0.hasPrefix("show") }
        }

        /// Runs `systemd-analyze verify` on the unit and its drop-ins.
        func verify(_ unit: String = "k3s") -> (status: Int32, output: String) {
            run([
                "/usr/bin/env", "SYSTEMD_UNIT_PATH=\(etc):\(transient):",
                "systemd-analyze", "verify", "--man=no", "\(etc)/\(unit).service",
            ])
        }
    }

    private func order(_ deadline: BootInstant?, isBound: Bool = true) -> ServiceSpec {
        ServiceSpec(
            unit: "k3s", command: ["/bin/true"], logFile: "/dev/null", deadline: deadline,
            isBound: isBound)
    }

    @Test("Both units get the start gate before a role is assigned")
    func unitsAreGatedBeforeRoleAssignment() throws {
        let machine = Machine()
        try machine.service.installStartGates(of: ["k3s", "k3s-agent"])
        let server = machine.read("\(machine.etc)/k3s.service.d/90-edgevpn.conf")
        let agent = machine.read("\(machine.etc)/k3s-agent.service.d/90-edgevpn.conf")
        #expect(server.contains("\"/bin/true\" \"cluster\" \"may-start\""))
        #expect(!server.contains("--agent") && agent.contains("\"--agent\""))
        #expect(machine.calls == ["daemon-reload"])
    }

    @Test("The start gate passes on its verdict, and is open once the binary is gone")
    func gateWithoutBinary() throws {
        let machine = Machine()
        let program = machine.scratch.path + "/a gate"
        let command =
            ["/usr/bin/env", "PATH=/nonexistent"] + UnitGate.tolerating(removalOf: [program, "3"])
        #expect(run(command).status == 0)
        write(program, "#!/bin/sh\nexit $1\n")
        chmod(program, 0o755)
        #expect(run(command).status == 3)
        try machine.service.installStartGates(of: ["k3s"])
        let dropIn = machine.read("\(machine.etc)/k3s.service.d/90-edgevpn.conf")
        #expect(dropIn.contains(#"ExecCondition="/bin/sh" "-c" "#))
    }

    @Test("The unit is bound to the daemon until READY, and released afterward")
    func unitIsBoundUntilReady() throws {
        let machine = Machine()
        try machine.service.start(order(bootTime() + .seconds(300)))
        #expect(machine.calls == ["daemon-reload", "start --no-block k3s.service"])
        let gate = machine.read(machine.etc + "/k3s.service.d/90-edgevpn.conf")
        #expect(gate.contains(#""/bin/true" "cluster" "may-start""#), "\(gate)")
        #expect(gate.contains(#""/a b/100%%""#), "\(gate)")
        let bound = machine.read(machine.bound)
        #expect(bound.contains("BindsTo=edgevpn.service"))
        let limit = try #require(seconds(bound, "RuntimeMaxSec"))
        #expect((290...300).contains(limit))
        #expect(seconds(bound, "TimeoutStartSec") == limit)
        let verdict = machine.verify()
        #expect(verdict.status == 0, "\(verdict.output)")
        #expect(machine.service.isRunning)

        // After 50 s of starting or running, the matching timeout must include that time.
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        write(
            machine.scratch.path + "/entered", "\((max(time.tv_sec, 100) - 50) * 1_000_000)\n")
        for (state, counted, other) in [
            ("activating", "TimeoutStartSec", "RuntimeMaxSec"),
            ("active", "RuntimeMaxSec", "TimeoutStartSec"),
        ] {
            write(machine.scratch.path + "/state", state + "\n")
            machine.service.extend(to: bootTime() + .seconds(600))
            let text = machine.read(machine.bound)
            #expect((635...660).contains(try #require(seconds(text, counted))), "\(text)")
            #expect((590...600).contains(try #require(seconds(text, other))), "\(text)")
        }

        try machine.service.release()
        #expect(access(machine.bound, F_OK) != 0, "RuntimeMaxSec would end the cluster")
        #expect(machine.calls.suffix(2) == ["daemon-reload", "enable k3s.service"])
        #expect(machine.verify().status == 0)
        machine.service.stop()
        #expect(machine.calls.contains("stop k3s.service"))
        #expect(!machine.service.isRunning)
    }

    @Test(
        "The installed unit can run either role",
        arguments: [("k3s", "k3s-agent", "agent"), ("k3s-agent", "k3s", "server")])
    func installedUnitRunsEitherRole(installed: String, wanted: String, verb: String) throws {
        let machine = Machine()
        run(["/bin/mv", machine.etc + "/k3s.service", "\(machine.etc)/\(installed).service"])
        try machine.service.start(
            ServiceSpec(
                unit: wanted, command: ["/bin/true", verb], logFile: "/dev/null", isBound: false))
        try machine.service.release()
        #expect(machine.calls.contains("start --no-block \(installed).service"))
        #expect(machine.calls.contains("enable \(installed).service"))
        let file = "\(machine.etc)/\(installed).service.d/90-edgevpn.conf"
        let dropIn = machine.read(file)
        #expect(dropIn.contains("ExecStart=\nExecStart=\"/bin/true\" \"\(verb)\"\n"), "\(dropIn)")
        #expect(dropIn.contains("--agent") == (verb == "agent"))
        let verdict = machine.verify(installed)
        #expect(verdict.status == 0, "\(verdict.output)")

        // The node restarts.
        try machine.service.installStartGates(of: ["k3s", "k3s-agent"])
        #expect(machine.read(file) == dropIn)
        #expect(machine.service.adopt(unit: wanted))

        // The machine gets the role that it was installed for.
        try machine.service.start(
            ServiceSpec(unit: installed, command: [], logFile: "/dev/null", isBound: false))
        #expect(!machine.read(file).contains("ExecStart"))
    }

    @Test("Removing the gates stops nothing and keeps other drop-ins")
    func gateRemovalKeepsOtherDropIns() throws {
        let machine = Machine()
        try machine.service.installStartGates(of: ["k3s", "k3s-agent"])
        write(machine.etc + "/k3s.service.d/10-own.conf", "")
        try machine.service.uninstallStartGates(of: ["k3s", "k3s-agent"])
        machine.service.stop()
        #expect(directoryEntries(machine.etc + "/k3s.service.d") == ["10-own.conf"])
        #expect(access(machine.etc + "/k3s-agent.service.d", F_OK) != 0)
        #expect(machine.calls == ["daemon-reload", "daemon-reload"])
    }

    @Test("A crash loop is reported as an exit with its cause")
    func crashLoopReportsCause() throws {
        let machine = Machine()
        let path = machine.scratch.path
        try machine.service.start(order(nil, isBound: false))
        write(path + "/state", "activating\n")
        #expect(machine.service.isRunning)
        write(path + "/substate", "auto-restart\n")
        #expect(!machine.service.isRunning)

        // systemd has restarted it between two checks.
        write(path + "/substate", "start\n")
        write(path + "/restarts", "1\n")
        #expect(!machine.service.isRunning)
        write(
            path + "/journal",
            """
            panic: tocommit(14) is out of range
            goroutine 1 [running]:
            k3s.service: Main process exited, code=exited, status=2/INVALIDARGUMENT
            k3s.service: Scheduled restart job, restart counter is at 1.
            level=info msg="Starting k3s"

            """)
        #expect(machine.service.exitCause(logFile: "") == "panic: tocommit(14) is out of range")
        #expect(machine.service.adopt(unit: "k3s"))
    }

    @Test("A member starts without the drop-in that binds it to the daemon")
    func memberStartsUnbound() throws {
        let machine = Machine()
        try machine.service.start(order(nil, isBound: false))
        #expect(access(machine.bound, F_OK) != 0)
    }

    /// Without a unit of its own the daemon could die and leave an uncertified cluster behind.
    @Test("A daemon that is not a systemd unit cannot start a bound service")
    func boundServiceRequiresSystemdDaemon() {
        let machine = Machine(daemonUnit: nil)
        #expect(throws: HostFailure.self) {
            try machine.service.start(order(bootTime() + .seconds(300)))
        }
        #expect(!machine.calls.contains { $0.hasPrefix("start") })
    }

    @Test("The daemon's own unit is derived from its cgroups")
    func derivesUnitFromCgroups() {
        #expect(ownUnit(controlGroups: "0::/system.slice/edgevpn.service\n") == "edgevpn.service")
        #expect(
            ownUnit(controlGroups: "12:pids:/x\n1:name=systemd:/system.slice/e.service/sub\n")
                == "e.service")
        #expect(ownUnit(controlGroups: "0::/user.slice/user-0.slice/session-1.scope\n") == nil)
        let user = "0::/user.slice/user-1000.slice/user@1000.service"
        #expect(ownUnit(controlGroups: user + "/app.slice/app-terminal.scope\n") == nil)
        #expect(ownUnit(controlGroups: user + "/app.slice/edgevpn.service\n") == nil)
    }

    private func seconds(_ text: String, _ key: String) -> Int? {
        text.split(separator: "\n").first { $0.hasPrefix(key + "=") }
            .flatMap { Int($0.dropFirst(key.count + 1)) }
    }
}
