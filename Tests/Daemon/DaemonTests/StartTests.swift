import Configuration
import Daemon
import Foundation
import Operations
import ProcessSupport
import Storage
import Testing

@Suite("Starting a node")
struct StartTests {
    @Test(
        "A service that does not come up counts neither as running nor as stopped",
        arguments: [
            ("active\n", false, ServiceState.running), ("inactive\n", false, .stopped),
            ("activating\n", false, .failing), ("failed\n", false, .failing),
            ("active", true, .failing), ("inactive", true, .failing),
        ])
    func serviceState(activeState: String, hasFailure: Bool, expected: ServiceState) {
        #expect(ServiceState(activeState: activeState, hasRecordedFailure: hasFailure) == expected)
    }

    @Test("`up` reads the installed configuration only together with the installed token")
    func installedConfiguration() {
        func file(
            _ flags: [NodeOption: [String]] = [:], _ environment: [String: String] = [:],
            without missing: String = ""
        ) -> String? {
            SettingsLoader.forStart(flags: flags, configFile: nil, environment: environment) {
                $0 != missing
            }.configFile
        }
        #expect(file([.hostname: ["a"]]) == InstalledService.configFile)
        #expect(file([.tokenFile: ["/t"]]) == nil)
        #expect(file([:], ["EDGEVPN_TOKEN": "t"]) == nil)
        #expect(file([:], ["EDGEVPN_CONFIG": "/c.yaml"]) == nil)
        #expect(file([:], ["CREDENTIALS_DIRECTORY": "/run/c"]) == nil)
        #expect(file(without: InstalledService.tokenFile) == nil)
        #expect(file(without: InstalledService.configFile) == nil)
    }

    @Test("Flushing covers a directory's files, a link's target and their parents, but no pipe")
    func bootFiles() throws {
        let machine = try Machine()
        let root = URL(filePath: machine.directory).resolvingSymlinksInPath().path
        try machine.write("node.d/a.yaml", "")
        #expect(symlink("../node.yaml", "\(root)/node.d/link") == 0)
        #expect(symlink(".", "\(root)/node.d/loop") == 0)
        #expect(mkfifo("\(root)/node.d/pipe", 0o600) == 0)
        let paths = BootFiles.closure(of: ["\(root)/node.d", "\(root)/missing"])
        #expect(
            Set(paths.filter { $0.hasPrefix(root) })
                == Set(["", "/node.d", "/node.d/a.yaml", "/node.yaml"].map { root + $0 }))
        #expect(paths.last == "/")
    }

    @Test("A failure is recorded until a start succeeds")
    func record() throws {
        let machine = try Machine()
        let path = "\(machine.directory)/failure"
        StartRecord(path: path)?.note(NodeServiceError.portTaken(7))
        let next = StartRecord(path: path)
        #expect(StartRecord.failures(at: path).map(\.cause) == ["UDP port 7 is already in use"])
        next?.clear()
        #expect(StartRecord.failures(at: path).isEmpty)
    }

    @Test("Leaving a mesh keeps the options and every earlier mesh, and needs a stopped node")
    func leaveMesh() async throws {
        let machine = try Machine()
        let state = "\(machine.directory)/state"
        _ = try machine.loader.changeStored(OptionChange(set: ["log-level": ["debug"]]))
        #expect(try await MeshDeparture.run(machine.loader) == nil)
        for backup in ["previous-mesh", "previous-mesh-2"] {
            for name in ["identity", "membership", "admin-log"] {
                try machine.write("state/\(name)", backup)
            }
            var lock: StateDirectory? = try StateDirectory(StateLocation(path: state))
            await #expect(throws: CommandFailure.self) {
                try await MeshDeparture.run(machine.loader)
            }
            withExtendedLifetime(lock) {}
            lock = nil
            #expect(try await MeshDeparture.run(machine.loader) == "\(state)/\(backup)")
            #expect(
                try FileManager.default.contentsOfDirectory(atPath: "\(state)/\(backup)").sorted()
                    == ["admin-log", "identity", "membership"])
        }
        #expect(try machine.stored() == ["log-level": ["debug"]])
    }
}
