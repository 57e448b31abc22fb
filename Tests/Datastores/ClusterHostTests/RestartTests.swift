import ClusterHost
import ClusterModel
import Glibc
import MeshBase
import Prerequisites
import Testing

/// The daemon exits while a restarted datastore is not ready yet, as when the other servers are
/// down.
///
/// The datastore is a script that runs and never responds.
@Suite("Daemon exit during a datastore start", .serialized, .needsDatastorePrograms)
struct RestartTests {
    enum Kind: CaseIterable {
        case etcd, k3s, program
    }

    private final class Machine {
        let scratch = ScratchDirectory()
        let kind: Kind
        private let box = ReportBox()

        init(_ kind: Kind, phase: String) {
            self.kind = kind
            let data = scratch.path + "/k3s/server"
            for path in [data + "/tls", data + "/db/etcd/member/wal", cluster + "/etcd/member/wal"]
            {
                run(["/bin/mkdir", "-p", path])
            }
            run(["/bin/mkdir", "-p", cluster + "/data"])
            write(data + "/tls/server-ca.crt", "authority\n")
            write(cluster + "/settings", "")
            write(
                cluster + "/record",
                """
                version=1
                phase=\(phase)
                generation=1
                authority=\(String(repeating: "0", count: 64))
                node=\(String(repeating: "1", count: 64))
                name=n1-111111
                address=127.0.0.1
                member=1
                endpoints=127.0.0.1,127.0.0.2

                """)
            write(
                program,
                """
                #!/bin/sh
                case "$1" in
                server | --config-file | run)
                    echo $$ >'\(scratch.path)/process'
                    exec sleep 600
                    ;;
                state) echo data ;;
                *) exit 1 ;;
                esac

                """)
            run(["/bin/chmod", "755", program])
        }

        private var cluster: String { scratch.path + "/cluster" }
        private var program: String { scratch.path + "/datastore" }

        /// Starts a new run of the daemon.
        func daemon() -> ClusterExecutor {
            var settings = settings(cluster, key: 81)
            switch kind {
            case .etcd:
                settings.etcdProgram = program
            case .k3s:
                settings.runner = .k3s(
                    K3sSettings(
                        program: program, dataDirectory: scratch.path + "/k3s",
                        configDirectory: scratch.path + "/etc", interface: "edgevpn0"))
            case .program: settings.runner = .program(path: program, interface: "edgevpn0")
            }
            return ClusterExecutor(settings: settings) { [box] in box.put($0) }
        }

        /// Waits for the datastore's process and returns its PID.
        func process() -> pid_t? {
            var found: pid_t?
            _ = eventually(within: 30) {
                let text = run(["/bin/cat", scratch.path + "/process"]).output
                found = pid_t(text.prefix { $0.isNumber })
                return found != nil
            }
            return found
        }

        /// Returns the report of the last command.
        func answer() -> HostReport? { box.next() }
    }

    @Test("A member that is still starting outlives the daemon", arguments: Kind.allCases)
    func startingMemberOutlivesDaemon(_ kind: Kind)
        throws
    {
        let machine = Machine(kind, phase: "server")
        let first = machine.daemon()
        first.execute(.restartExisting())
        let process = try #require(machine.process(), "\(String(describing: machine.answer()))")
        first.shutDown()
        #expect(isAlive(process), "the daemon's end took a member with it")

        // The next daemon is asked to stop the process before it has adopted it.
        let second = machine.daemon()
        second.execute(.stop(reason: "fenced"))
        second.shutDown()
        #expect(eventually(within: 20) { !isAlive(process) }, "it runs on, fenced or not")
        kill(process, SIGKILL)
    }

    @Test("A datastore that is still joining stops with the daemon", arguments: Kind.allCases)
    func joiningDatastoreStopsWithDaemon(_ kind: Kind) throws {
        let machine = Machine(kind, phase: "joining")
        let daemon = machine.daemon()
        daemon.execute(.restartExisting())
        let process = try #require(machine.process(), "\(String(describing: machine.answer()))")
        daemon.shutDown()
        #expect(eventually(within: 20) { !isAlive(process) }, "nobody has seen it join yet")
        kill(process, SIGKILL)
    }
}
