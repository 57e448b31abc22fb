import Glibc
import LinuxIO

extension HostChange {
    /// Makes the change. Returns why it failed, or `nil`.
    func apply(for intent: HostIntent, _ netlink: Netlink) -> ChangeFailure? {
        do {
            switch self {
            case .bringUp(let index): try netlink.bringUp(index)
            case .addAddress(let address, let index): try netlink.addAddress(address, to: index)
            case .removeAddress(let address, let index):
                try netlink.removeAddress(address, from: index)
            case .addRoute(let route): try netlink.add(route)
            case .removeRoute(let route): try netlink.remove(route)
            case .addRule(let rule): try netlink.add(rule)
            case .removeRule(let rule): try netlink.remove(rule)
            case .loadTables(let tables):
                try Self.changeTables { () throws(SystemCallError) in try NFTable.load(tables) }
            case .deleteTable(let name):
                try Self.changeTables { () throws(SystemCallError) in try NFTable.delete(name) }
            case .open(let command), .close(let command): try runProgram(command)
            case .setSysctl(let sysctl): try Self.set(sysctl, for: intent)
            case .restoreSysctl(let name, let value):
                if let value { try SystemFile.write(value, to: "/proc/sys/\(name)") }
                var journal = Journal(of: intent)
                journal.sysctls.removeAll { $0.name == name }
                try journal.saveSysctls(of: intent.interface)
            case .claim(let name): try RunDirectory.write("", to: name)
            case .release(let name): unlink(RunDirectory.file(name))
            }
            return nil
        } catch let error as NetlinkError {
            return error.isForbidden
                ? .missingCapability : error.isDuplicate ? .duplicate : .other(error.reason)
        } catch {
            return error as? ChangeFailure ?? .other("\(error)")
        }
    }

    private static func changeTables(_ change: () throws(SystemCallError) -> Void)
        throws(ChangeFailure)
    {
        do {
            try change()
        } catch {
            throw error.isForbidden
                ? .missingCapability : .other(String(cString: strerror(error.code)))
        }
    }

    private static func set(_ sysctl: Sysctl, for intent: HostIntent) throws(SystemCallError) {
        guard let original = Sysctl.read(sysctl.name) else {
            throw SystemCallError("read /proc/sys/\(sysctl.name)", code: ENOENT)
        }
        var journal = Journal(of: intent)
        journal.sysctls.removeAll { $0.name == sysctl.name }
        journal.sysctls.append(
            Journal.Entry(name: sysctl.name, original: original, applied: sysctl.value))
        try journal.saveSysctls(of: intent.interface)
        try SystemFile.write(sysctl.value, to: "/proc/sys/\(sysctl.name)")
    }
}

func runProgram(_ command: [String], input: String = "") throws(ChangeFailure) {
    guard let program = ChildCommand.find(command[0]) else { throw .missingProgram(command[0]) }
    guard let message = ChildCommand.failure(of: [program] + command.dropFirst(), input: input)
    else { return }
    throw message.contains("Operation not permitted") ? .missingCapability : .other(message)
}
