import Administration
import ArgumentParser
import MeshBase
import NodeClient
import Operations
import ProcessSupport

struct ClusterRebootCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reboot",
        abstract: "Drain and reboot the cluster's machines, one at a time (beta).",
        discussion: """
            Each machine waits for its turn, evicts its pods, reboots, and returns to service \
            before the next one starts. A machine that does not return stops the others. The \
            nodes continue if you interrupt the command. Another machine requires the write grant.

            Examples:
              edgevpn-swift cluster reboot --on all
              edgevpn-swift cluster reboot --if-required --yes
            """)

    @Flag(help: "Reboot only the machines on which /run/reboot-required exists.")
    var ifRequired: Bool = false

    @Flag(help: "Drop the reboots that have not begun.")
    var cancel: Bool = false

    @Flag(help: "Do not ask for confirmation.")
    var yes: Bool = false

    @OptionGroup var targets: TargetOptions
    @OptionGroup var node: APIOptions
    @OptionGroup var output: OutputOptions
    @OptionGroup var plan: DryRunOptions

    func run() async throws {
        let client = try node.client(timeout: .seconds(60))
        let target = targets.on.isEmpty ? nil : targets.on.joined(separator: ",")
        guard !cancel else {
            let lines = try await RollingReboot.cancel(
                target, isDryRun: plan.dryRun, through: client)
            return try show(lines.isEmpty ? ["no reboot is pending"] : lines)
        }
        let reboot = try await RollingReboot(target, ifRequired: ifRequired, through: client)
        guard !plan.dryRun, !reboot.isEmpty else { return try show(reboot.plan) }
        for line in ["Plan:"] + reboot.plan.map({ "  " + $0.printable }) { printError(line) }
        try Prompt(isAssumed: yes).confirmOnTerminal("Reboot?")
        let result = try await reboot.run(ProgressPrinter(isSilent: output.json))
        try output.show(result) { "" }
    }

    private func show(_ lines: [String]) throws {
        try output.show(ProgressModel(state: .done, steps: lines)) {
            lines.map(\.printable).joined(separator: "\n")
        }
    }
}
