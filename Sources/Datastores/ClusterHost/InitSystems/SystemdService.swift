import ClusterModel
import Glibc
import LinuxIO
import MeshBase

/// Runs K3s as the systemd unit from its installer. The unit is left unchanged, and drop-ins are
/// added:
///
///     /etc/systemd/system/k3s.service.d/90-edgevpn.conf
///         runs the gate before every start
///     /run/systemd/system/k3s.service.d/91-edgevpn-bound.conf
///         until the release, stops the unit with the daemon or at the deadline
///
/// The installer writes either k3s.service or k3s-agent.service (K3s v1.34, `setup_env` in
/// install.sh). If the machine gets the other role, the first drop-in also replaces the installed
/// unit's command.
///
/// systemd counts RuntimeMaxSec= from when the unit became active, and TimeoutStartSec= from its
/// last state change during startup, even after a reload (src/core/service.c,
/// `service_coldplug_timeout`). Both are therefore set to the elapsed time plus the remaining time.
package final class SystemdService: InitSystem {
    /// The systemd tools and the drop-in directories. Tests override them.
    package struct SystemPaths: Sendable {
        package var systemctl = "systemctl"
        package var journalctl = "journalctl"
        package var persistent = "/etc/systemd/system"
        package var transient = "/run/systemd/system"
        /// The daemon's own unit, or `nil` if it does not run as one.
        package var daemonUnit: String?

        package init(daemonUnit: String?) {
            self.daemonUnit = daemonUnit
        }
    }

    private let systemPaths: SystemPaths
    /// What ExecCondition= runs, without the role.
    private let gate: [String]
    /// The installed unit that runs K3s.
    private var unit: String?
    /// How often systemd had restarted the unit when this node started or adopted it.
    private var knownRestarts = 0
    private var process: UnitProcess?

    package init(systemPaths: SystemPaths, gate: [String]) {
        self.systemPaths = systemPaths
        self.gate = gate
    }

    package func installStartGates(of units: [String]) throws(HostFailure) {
        for unit in units {
            let lines = ((try? readText(gateFile(unit))) ?? "").split(separator: "\n")
            var command = lines.last { $0.hasPrefix("ExecStart=") }.map(String.init)
            if command != nil, isInstalled(otherUnit(unit)) {
                // The role has its own unit now, and there must be only one K3s.
                try systemctl(["stop", unit + ".service"])
                command = nil
            }
            try installGate(unit, otherRolesCommand: command)
        }
        try systemctl(["daemon-reload"])
    }

    package func uninstallStartGates(of units: [String]) throws(HostFailure) {
        let files = units.map(gateFile).filter(fileExists)
        for file in files {
            removeFile(file)
            rmdir(file.parentPath)
        }
        if !files.isEmpty { try systemctl(["daemon-reload"]) }
    }

    private func gateFile(_ unit: String) -> String {
        "\(systemPaths.persistent)/\(unit).service.d/90-edgevpn.conf"
    }

    /// - Parameter otherRolesCommand: the `ExecStart=` line, if the unit runs the other role.
    private func installGate(_ unit: String, otherRolesCommand: String?) throws(HostFailure) {
        let role = otherRolesCommand == nil ? unit : otherUnit(unit)
        let condition = gate + (role.hasSuffix("-agent") ? ["--agent"] : [])
        var lines = [
            "[Service]", "ExecCondition=" + commandLine(UnitGate.tolerating(removalOf: condition)),
        ]
        if let otherRolesCommand {
            // An agent's installation sets K3S_URL, which would make a founder join that server.
            lines += [
                "EnvironmentFile=-/etc/sysconfig/\(role)", "UnsetEnvironment=K3S_URL", "ExecStart=",
                otherRolesCommand,
            ]
        }
        try updateFile(gateFile(unit), Array(lines.map { $0 + "\n" }.joined().utf8))
    }

    private func otherUnit(_ unit: String) -> String { unit == "k3s" ? "k3s-agent" : "k3s" }

    private func isInstalled(_ unit: String) -> Bool {
        !["not-found", "masked"].contains(property("LoadState", of: unit))
    }

    /// Selects the unit of a role, or else the other one.
    private func select(_ wanted: String) -> String {
        let selected =
            isInstalled(wanted) || !isInstalled(otherUnit(wanted)) ? wanted : otherUnit(wanted)
        (unit, process) = (selected, nil)
        return selected
    }

    package func start(_ order: ServiceSpec) throws(HostFailure) {
        let unit = select(order.unit)
        try installGate(
            unit,
            otherRolesCommand: unit == order.unit ? nil : "ExecStart=" + commandLine(order.command))
        // Otherwise systemd's pending restart would look like another exit.
        if isWaitingToRestart { try systemctl(["stop", unit + ".service"]) }
        if order.isBound { try bind(until: order.deadline) } else { removeBindingDropIn() }
        try systemctl(["daemon-reload"])
        // A unit of Type=notify would block until Kubernetes is ready.
        try systemctl(["start", "--no-block", unit + ".service"])
        knownRestarts = restarts
    }

    /// Binds the unit to the daemon's unit until the release.
    private func bind(until deadline: BootInstant?) throws(HostFailure) {
        guard let daemon = systemPaths.daemonUnit else {
            throw HostFailure(
                "the node is not running as a systemd unit, so k3s could outlive it during the "
                    + "bootstrap; run the node as a service, or pass --init supervise")
        }
        var text = "[Unit]\nBindsTo=\(daemon)\nAfter=\(daemon)\n"
        if let deadline {
            let now = SystemClock.boot()
            let left = max(1, Int((deadline - now) / .seconds(1)))
            let passed = secondsInState
            text += "[Service]\nTimeoutStartSec=\(left + passed.starting)\n"
            text += "RuntimeMaxSec=\(left + passed.active)\n"
        }
        guard let unit else { return }
        let dropIns = "\(systemPaths.transient)/\(unit).service.d"
        try makeDirectories(dropIns)
        try writeFile(dropIns + "/91-edgevpn-bound.conf", Array(text.utf8))
    }

    /// The seconds that the unit has spent in its current startup step, or active. Each is 0 in any
    /// other state.
    private var secondsInState: (starting: Int, active: Int) {
        switch property("ActiveState") {
        case "activating": (seconds(since: "StateChangeTimestampMonotonic"), 0)
        case "active": (0, seconds(since: "ActiveEnterTimestampMonotonic"))
        default: (0, 0)
        }
    }

    private func seconds(since name: String) -> Int {
        guard let then = UInt64(property(name) ?? ""), then > 0 else { return 0 }
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        let now = UInt64(time.tv_sec) * 1_000_000 + UInt64(time.tv_nsec) / 1_000
        return now > then ? Int((now - then) / 1_000_000) : 0
    }

    package func release() throws(HostFailure) {
        guard let unit, isRunning else { throw HostFailure("the datastore is not running") }
        removeBindingDropIn()
        try systemctl(["daemon-reload"])
        // From here on, the unit starts at boot if the gate allows it.
        try systemctl(["enable", unit + ".service"])
    }

    package func extend(to deadline: BootInstant) {
        do throws(HostFailure) {
            try bind(until: deadline)
            try systemctl(["daemon-reload"])
        } catch {
            // The earlier deadline stays in effect, which is safe.
        }
    }

    package func stop() {
        guard let unit else { return }
        _ = run(["stop", unit + ".service"], limit: 90_000)
        // A paused datastore is stopped again every few seconds.
        guard bindingDropIns.contains(where: fileExists) else { return }
        removeBindingDropIn()
        _ = run(["daemon-reload"], limit: 20_000)
    }

    package func adopt(unit: String) -> Bool {
        _ = select(unit)
        knownRestarts = restarts
        return isRunning
    }

    package var isRunning: Bool {
        if process?.isRunning == true { return true }
        // With Restart=always, a unit that crashes again and again never leaves "activating".
        guard unit != nil, !isWaitingToRestart else { return false }
        // Read before the counter, so that the process of a later restart is never remembered.
        let main = UnitProcess(mainPID: property("MainPID"), unit: serviceName)
        let current = restarts
        guard current <= knownRestarts else { return false }
        // A manual start resets the counter.
        knownRestarts = current
        let state = property("ActiveState") ?? ""
        process = state == "active" ? main : nil
        if ["active", "activating", "reloading"].contains(state) { return true }
        let job = property("Job") ?? ""
        return !job.isEmpty && job != "0"
    }

    private var isWaitingToRestart: Bool {
        property("SubState")?.hasPrefix("auto-restart") ?? false
    }

    private var restarts: Int { Int(property("NRestarts") ?? "") ?? 0 }

    private var serviceName: String { (unit ?? "k3s") + ".service" }

    package func exitCause(logFile: String) -> String {
        DatastoreLog.exitCause(inJournal: journal(lines: 10_000), unit: serviceName)
            ?? "see `systemctl status \(serviceName)`"
    }

    package func latestOutput(logFile: String) -> String {
        journal(lines: 100).joined(separator: "\n")
    }

    /// Returns the unit's last messages, oldest first.
    private func journal(lines: Int) -> [Substring] {
        // Newest first, because long output is cut at its end.
        let journal = runProgram(
            systemPaths.journalctl,
            [
                "--unit", serviceName, "--boot", "--lines=\(lines)", "--reverse", "--output=cat",
                "--quiet", "--no-pager",
            ], limit: 20_000)
        return journal.output.split(separator: "\n").reversed()
    }

    package var processID: pid_t? { nil }

    package func forget() {}

    // MARK: - systemctl

    private func property(_ name: String, of other: String? = nil) -> String? {
        guard let unit = other ?? unit else { return nil }
        let result = run(["show", "--property=\(name)", unit + ".service"], limit: 20_000)
        guard result.succeeded, result.output.hasPrefix(name + "=") else { return nil }
        return String(result.output.dropFirst(name.count + 1).prefix { !$0.isNewline })
    }

    private func systemctl(_ words: [String]) throws(HostFailure) {
        try run(words, limit: 90_000).require("systemctl \(words[0])")
    }

    private func run(_ words: [String], limit: Int) -> CommandOutput {
        runProgram(systemPaths.systemctl, words, limit: limit)
    }

    private var bindingDropIns: [String] {
        ["k3s", "k3s-agent"].map {
            "\(systemPaths.transient)/\($0).service.d/91-edgevpn-bound.conf"
        }
    }

    private func removeBindingDropIn() {
        bindingDropIns.forEach(removeFile)
    }

    private func commandLine(_ words: [String]) -> String {
        words.map(\.unitQuoted).joined(separator: " ")
    }
}

/// Whether this machine runs systemd and has the unit.
package func systemdHasUnit(unit: String) -> Bool {
    guard fileExists("/run/systemd/system"), let program = locateProgram("systemctl") else {
        return false
    }
    return querySystemd([program, "cat", unit + ".service"]).succeeded
}

/// Returns this process's unit, based on its cgroups. Returns `nil` in a user session or user
/// service, to which system units cannot be bound.
package func ownUnit(controlGroups text: String) -> String? {
    for line in text.split(separator: "\n") {
        let groups = line.split(separator: "/")
        if groups.contains(where: { $0.hasPrefix("user@") }) { return nil }
        if let unit = groups.last(where: { $0.hasSuffix(".service") }) { return String(unit) }
    }
    return nil
}
