import ArgumentParser
import Glibc
import NodeClient
import ProcessSupport

/// `elect`: runs a command on one machine at a time, and stands for election again after losing the
/// lease.
struct ElectCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "elect",
        abstract: "Run a command on one machine at a time, using leader election.",
        discussion: """
            Run the same command line on every machine. The elected leader runs the command. If \
            the leader fails, another machine is elected. The command and its descendants are \
            stopped before another machine can be elected.

            The command receives a fencing number in EDGEVPN_LEASE_NUMBER. The number increases \
            with every election, so a store that rejects lower numbers is safe from writes by a \
            previous leader.

            When the command exits, `elect` exits with the same status, or with 128 plus the \
            number of the signal that terminated the command.

            Example:

              edgevpn-swift elect scheduler -- /usr/local/bin/scheduler
            """)

    @OptionGroup var lease: LeaseOptions

    func run() async throws {
        var isKnown = false
        while true {
            switch try await lease.runner(hasReachedNode: isKnown).run() {
            case .ended(let code): Glibc.exit(code)
            case .lost:
                printError("lost the leadership of \(lease.name); waiting to be elected again")
                isKnown = true
            }
        }
    }
}

/// `lock`: runs a command once while holding a mesh-wide lock.
struct LockCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lock",
        abstract: "Acquire a mesh-wide lock, then run a command once.",
        discussion: """
            The command receives a fencing number in EDGEVPN_LEASE_NUMBER, which is higher than \
            that of every previous lock holder. `lock` exits with the command's status, or with \
            128 plus the number of the signal that terminated the command. If the lock is lost, \
            the command and its descendants are stopped before another machine can acquire the \
            lock, and the exit status is 1.

            Example:

              edgevpn-swift lock upgrade -- apt-get -y upgrade
            """)

    @OptionGroup var lease: LeaseOptions

    func run() async throws {
        switch try await lease.runner().run() {
        case .ended(let code): Glibc.exit(code)
        case .lost:
            throw CommandFailure.operating(
                "the lock \(lease.name) was lost and the command was stopped",
                fix: "check `edgevpn-swift cluster explain`, then run the command again")
        }
    }
}

struct LeaseOptions: ParsableArguments {
    @OptionGroup var node: APIOptions

    @Argument(help: "The lease name: 1 to 64 bytes without spaces, the same on every machine.")
    var name: String

    @Argument(parsing: .postTerminator, help: "The command to run and its arguments, after --.")
    var command: [String]

    func runner(hasReachedNode: Bool = false) throws -> LeaseRunner {
        let client = try node.client(timeout: LeaseRunner.requestTimeout)
        return LeaseRunner(name, command: command, client: client, hasReachedNode: hasReachedNode)
    }

    func validate() throws {
        guard let program = command.first else {
            throw ValidationError("specify a command after --")
        }
        // A node must not win an election for a command that it cannot run.
        guard LeaseRunner.isProgram(program) else {
            throw ValidationError("\(program) was not found or is not executable")
        }
    }

}

/// `wait-for`: blocks a script until a condition is met.
struct WaitForCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "wait-for",
        abstract: "Wait until the node, its peers or the cluster are ready.",
        discussion: """
            Prints what is missing to standard error while it waits. Exits with status 0 when the \
            condition is met, or 1 on timeout. On a node that runs no cluster, `cluster` fails \
            at once. Conditions:

              node               the local node's addresses and DNS are set up
              peers:N            at least N peers are reachable
              machine:NAME       the machine NAME is reachable
              cluster            the datastore has responded since it started,
                                 has a quorum, and lists this machine
              ledger:BUCKET/KEY  the ledger entry exists

            Example:

              edgevpn-swift wait-for cluster --timeout 300
            """)

    @Argument(help: "The condition to wait for.")
    var condition: String

    @Option(
        help: ArgumentHelp(
            "Time out after this many seconds; 0 waits forever.", valueName: "seconds"))
    var timeout = 0

    @OptionGroup var node: APIOptions

    func run() async throws {
        let wait = try ConditionWait(condition, timeout: timeout)
        try await wait.run(try node.client(timeout: .seconds(5)))
    }
}
