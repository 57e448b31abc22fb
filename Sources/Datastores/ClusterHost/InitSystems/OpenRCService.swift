import CProcess
import ClusterModel
import Glibc
import LinuxIO
import MeshBase

/// Runs K3s as an OpenRC service. ``OpenRCFiles`` lists the files that this takes.
///
/// OpenRC's supervise-daemon restarts its command by itself, so the gate wraps the command rather than the
/// service, and is queried at every start.
///
/// OpenRC cannot stop a service together with another one, or at a deadline. A founder's K3s is therefore a
/// supervised child until READY, and is then restarted as the service.
package final class OpenRCService: InitSystem {
    private enum Owner {
        case service
        /// A founder's K3s before the release.
        case boundChild
        /// A supervised K3s that an earlier run of the node left. It is not restarted for a handover.
        case adoptedChild
    }

    private let files: OpenRCFiles
    private let child: any InitSystem
    private var unit: String?
    private var owner = Owner.service

    private var isChild: Bool { owner != .service }

    /// - Parameters:
    ///   - gate: the command that decides whether K3s may start, without the role.
    ///   - directory: where the gate scripts are written.
    package init(gate: [String], directory: String, child: any InitSystem) {
        files = OpenRCFiles(gate: gate, directory: directory)
        self.child = child
    }

    package func installStartGates(of units: [String]) throws(HostFailure) {
        try makeDirectory(files.directory)
        for unit in units { try files.installGate(unit) }
    }

    package func start(_ order: ServiceSpec) throws(HostFailure) {
        unit = order.unit
        try files.installGate(order.unit)
        try files.provideService(order)
        // Since the boot, either service may have been waiting at the gate, or running without it.
        stopService(OpenRCFiles.otherUnit(order.unit))
        stopService(order.unit)
        owner = order.deadline == nil ? .service : .boundChild
        guard isChild else { return try startService(order.unit) }
        // The first start creates the cluster, so it needs the same variables as the service.
        var first = order
        first.command = withVariables(from: OpenRCFiles.environmentFile(order.unit), order.command)
        try child.start(first)
    }

    package func release() throws(HostFailure) {
        guard let unit, isRunning else { throw HostFailure("the datastore is not running") }
        switch owner {
        case .adoptedChild: return try child.release()
        case .boundChild:
            child.stop()
            owner = .service
            try startService(unit)
        case .service: break
        }
        // From here on the service starts at boot, if the gate allows it.
        try runProgram("rc-update", ["add", unit, "default"], limit: 20_000).require(
            "rc-update add")
        // The other role's service would fail at the gate every five seconds.
        let other = OpenRCFiles.otherUnit(unit)
        if fileExists("/etc/runlevels/default/\(other)") {
            _ = runProgram("rc-update", ["del", other, "default"], limit: 20_000)
        }
    }

    /// Returns when the service has started and passed the gate.
    private func startService(_ unit: String) throws(HostFailure) {
        try runProgram("rc-service", [unit, "start"], limit: 90_000).require(
            "rc-service \(unit) start")
        for _ in 0..<100 where !isRunning { usleep(100_000) }
        guard isRunning else { throw HostFailure("the start gate blocked \(unit)") }
    }

    private func stopService(_ unit: String) {
        guard isStarted(unit) else { return }
        _ = runProgram("rc-service", [unit, "stop"], limit: 90_000)
    }

    package func extend(to deadline: BootInstant) {
        if isChild { child.extend(to: deadline) }
    }

    package func stop() {
        if isChild {
            child.stop()
            owner = .service
        } else if let unit {
            stopService(unit)
        }
    }

    package func adopt(unit: String) -> Bool {
        self.unit = unit
        if !isRunning, child.adopt(unit: unit) { owner = .adoptedChild }
        return isRunning
    }

    package var isRunning: Bool {
        if isChild { return child.isRunning }
        guard let unit, isStarted(unit), let text = try? readText(files.processFile(unit)) else {
            return false
        }
        let words = text.split(whereSeparator: \.isWhitespace)
        guard words.count == 2, let process = pid_t(words[0]) else { return false }
        return words[1] == bootID && cprocess_start_time(process) != 0
    }

    package var processID: pid_t? { isChild ? child.processID : nil }

    package func forget() {
        guard isChild else { return }
        child.forget()
        owner = .service
    }

    private func isStarted(_ unit: String) -> Bool {
        runProgram("rc-service", [unit, "status"], limit: 20_000).succeeded
    }
}

/// Whether OpenRC runs this machine and has the service, or the service of the other role.
package func openRCHasService(unit: String) -> Bool {
    fileExists("/run/openrc/softlevel") && locateProgram("rc-service") != nil
        && [unit, OpenRCFiles.otherUnit(unit)].contains(where: OpenRCFiles.hasService)
}
