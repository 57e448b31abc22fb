import Configuration
import Glibc
import LinuxIO
import Operations
import ProcessSupport

extension StoppedService {
    /// Checks the service's files and queries its manager. `nil` if no service is installed.
    static func observe(runningMesh: String? = nil) -> StoppedService? {
        var service = StoppedService(.current)
        guard service.commands != .manual else { return nil }
        service.isChecked = geteuid() == 0
        if service.isChecked {
            service.errors = SettingsLoader.checkInstalled(runningMesh: runningMesh)
            service.failures = isReconfigured ? [] : StartRecord.failures()
            service.hasTokenFile = access(InstalledService.tokenFile, F_OK) == 0
            service.writablePaths = ([InstalledService.configFile.parentPath] + files).filter {
                var file = stat()
                return stat($0, &file) == 0 && file.st_mode & S_IWOTH != 0
            }
        }
        if ServiceManager.present == .systemd {
            let query = [
                "systemctl", "show", "--property=\(unitProperties)", InstalledService.name,
            ]
            service.unitState = ChildCommand.output(of: query, limit: 4_096) ?? ""
            service.hasBinary =
                service.binary.map { access($0, F_OK) == 0 || errno != ENOENT } ?? true
        }
        return service
    }

    /// Whether the service manager runs the node.
    var isRunning: Bool {
        isActive || access("/run/openrc/started/\(InstalledService.name)", F_OK) == 0
    }

    private static var files: [String] {
        let dropIns = ConfigFile.dropInDirectory(of: InstalledService.configFile)
        return [InstalledService.tokenFile, InstalledService.configFile, dropIns]
            + SystemFile.names(in: dropIns).map { "\(dropIns)/\($0)" }
    }

    /// Whether the operator has changed the token or the configuration since the last failure.
    private static var isReconfigured: Bool {
        func modified(_ path: String) -> (seconds: Int, nanoseconds: Int) {
            var file = stat()
            return stat(path, &file) == 0 ? (file.st_mtim.tv_sec, file.st_mtim.tv_nsec) : (0, 0)
        }
        return files.contains { modified($0) > modified(InstalledService.failureFile) }
    }
}
