import Administration
import ArgumentParser
import Operations
import ProcessSupport
import SavedMeshes

/// Runs a command that has `--mesh`. The command itself knows nothing of saved meshes: it runs in a
/// child process for each mesh, against the API of a visiting node.
struct MeshDispatch {
    private let command: any ParsableCommand
    private let arguments: [String]
    private let options: MeshOptions

    /// Returns `nil` without `--mesh`.
    init?(_ command: any ParsableCommand, arguments: [String]) {
        guard arguments.contains(where: { $0.hasPrefix("--mesh") }),
            let options = command.group(MeshOptions.self), !options.mesh.isEmpty
        else { return nil }
        self.command = command
        self.arguments = arguments
        self.options = options
    }

    func run() async throws {
        let selector = options.mesh.joined(separator: ",")
        let meshes = try MeshStore().select(selector)
        var line = try commandLine()
        let tour = MeshTour(
            timeout: options.visit.timeout, printsJSON: line.flags.contains("--json"))
        if let doctor = command as? DoctorCommand {
            let target = doctor.targets.on.ifGiven?.joined(separator: ",") ?? "all"
            exitProgram(try await tour.diagnose(meshes, on: target, isVerbose: doctor.verbose))
        }
        if MeshStore.isName(selector) {
            if let invite = command as? InviteCommand.New, invite.tokenFile == nil {
                line.implied += ["--token-file", meshes[0].tokenFile]
            }
            let end: ProgramExit = try await Visit.run(
                meshes[0], timeout: options.visit.timeout,
                admitting: (command as? AdmitCommand)?.ids.map { $0.lowercased() } ?? []
            ) {
                try await $0.run(line, change: change)
            }
            end.reproduce()
        }
        guard !isForOneMesh else {
            throw CommandFailure.usageError(
                "--mesh", "this command runs in one mesh at a time", fix: "specify one name")
        }
        try line.requireRepeatable()
        guard let change else { exitProgram(try await tour.inspect(meshes, with: line)) }
        line.implied += try keptMembers()
        exitProgram(try await MeshChange(line, change, tour: tour).run(in: meshes))
    }

    /// The visiting node is never the target of a command.
    private func commandLine() throws(CommandFailure) -> MeshCommandLine {
        guard command.group(APIOptions.self)?.api == nil else {
            throw .usageError(
                "--api", "a saved mesh has its own node", fix: "remove --api or --mesh")
        }
        // Members do not confirm its ledger entry, so the visit could end before they have it.
        guard !(command is WithdrawCommand) else {
            throw .usageError("--mesh", "withdraw does not support saved meshes", fix: "use revoke")
        }
        let lacksTargets = command.group(TargetOptions.self)?.on.isEmpty == true
        let lacksMachine = command.group(MachineOptions.self).map { $0.on == nil } == true
        guard !lacksMachine, !lacksTargets || change == nil else {
            throw .usageError(
                "--on", "with --mesh, this command needs a target",
                fix: lacksMachine ? "add --on MACHINE" : "add --on MACHINE or --on all")
        }
        var line = MeshCommandLine(arguments)
        if lacksTargets, !(command is PeersCommand || command is PingCommand) {
            line.implied += ["--on", "all"]
        }
        return line
    }

    /// `nil` for a command that changes nothing.
    private var change: MeshChange.Traits? {
        let hasDryRun = command.group(DryRunOptions.self) != nil
        guard hasDryRun || command is ClusterCommand.Snapshot.Save else { return nil }
        let removed =
            (command as? RevokeCommand)?.machines
            ?? (command as? ForgetCommand).map { [$0.machine] }
        return MeshChange.Traits(
            hasDryRun: hasDryRun, isSigned: command.group(ConsentOptions.self) != nil,
            showsMembers: command is RevokeCommand, removes: removed ?? [])
    }

    /// These never end, produce a file or a secret, or rearrange the servers of one cluster.
    private var isForOneMesh: Bool {
        switch command {
        case let logs as LogsCommand: logs.follow
        case let peers as PeersCommand: peers.watch
        case is ReportCommand, is InviteCommand.New, is AdminKeyCommand.Add,
            is AdminKeyCommand.Move,
            is ClusterCommand.Backup.Save, is ClusterCommand.Leave, is ClusterCommand.Rejoin,
            is ClusterCommand.Remove, is ClusterCommand.Move:
            true
        default: false
        }
    }

    /// The summary plan takes the place of the question about each mesh's members.
    private func keptMembers() throws(CommandFailure) -> [String] {
        guard let revoke = command as? RevokeCommand, revoke.keep.isEmpty else { return [] }
        guard !revoke.admin.consent.yes else {
            throw .usageError(
                "--keep", "--yes requires --keep, because a thief may have added members",
                fix: "check the members with --dry-run, then pass --keep all")
        }
        return ["--keep"] + TrustModel.keepAll
    }
}
