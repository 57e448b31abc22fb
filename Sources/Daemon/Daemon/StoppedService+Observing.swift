import Glibc
import LinuxIO
import Operations
import ProcessSupport

extension StoppedService {
    /// Checks the service's files and queries its manager. `nil` if no service is installed.
    static func observe() -> StoppedService? {
        var service = StoppedService(.current)
        guard service.commands != .manual else { return nil }
        service.isChecked = geteuid() == 0
        if service.isChecked {
            service.errors = SettingsLoader.checkInstalled()
            service.failures = StartRecord.failures()
            service.hasTokenFile = access(InstalledService.tokenFile, F_OK) == 0
        }
        if ServiceManager.present == .systemd {
            let query = [
                "systemctl", "show", "--property=\(unitProperties)", InstalledService.name,
            ]
            service.unitState = ChildCommand.output(of: query, limit: 4_096) ?? ""
        }
        return service
    }
}
