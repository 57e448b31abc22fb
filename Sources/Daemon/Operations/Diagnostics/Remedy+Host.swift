import ClusterModel
import MeshBase
import ProcessSupport

/// Turns the steps that depend on the installation into commands that can be pasted.
extension Remedy {
    func forInstallation(_ service: ServiceCommands, _ node: Diagnosis.NodeDetails) -> Remedy {
        replacingActions { action in
            guard case .changeMesh = action else { return [action] }
            // The state directory belongs to the current mesh, and would stop a start with a new token.
            let leave = Action.local(.leaveMesh(stateDirectory: node.stateDirectory))
            guard service.stop != nil else {
                return [Remedy.stopNode, leave, .local(.up)]
            }
            let file = node.tokenFile ?? InstalledService.tokenFile
            return [
                .manual("save that mesh's token as \(file)"), Remedy.stopNode, leave,
                .shell(service.start),
            ]
        }
        .forService(service)
        .withFiles(
            backup: node.newestBackup, snapshot: node.newestSnapshot,
            newerSnapshotOn: node.newerSnapshotOn)
    }

    /// Other machines are assumed to use the same service manager.
    package func forService(_ service: ServiceCommands) -> Remedy {
        guard let restart = service.restart else { return self }
        return replacingActions { action in
            switch action {
            case .manual where action == Remedy.stopNode:
                [service.stop.map { .shell($0) } ?? action]
            case .restartNode(let target): [.shell(restart, on: target)]
            case .run(let command, let target) where command.needsRestart:
                [.shell("\(command.line) && \(restart)", on: target)]
            // A value that `set` has stored would override a file.
            case .configure(.hostname(let name), let target):
                [.shell("\(Command.set(.hostname(name)).line) && \(restart)", on: target)]
            case .configure(let option, let target):
                [.shell("\(option.dropInCommand) && \(restart)", on: target)]
            case .useToken(let token, let target):
                [
                    .manual(
                        "save \(token.text) as \(InstalledService.tokenFile) on \(target.text)"),
                    .shell(restart, on: target),
                ]
            default: [action]
            }
        }
    }

    /// Fills in the newest backup and snapshot that are stored on this machine.
    ///
    /// - Parameter newerSnapshotOn: another server whose snapshot would lose fewer writes.
    package func withFiles(backup: String?, snapshot: String?, newerSnapshotOn: Machine?) -> Remedy
    {
        replacingActions { action in
            switch action {
            case .run(.clusterRestoreSnapshot(nil), .thisMachine):
                if let server = newerSnapshotOn.map(Target.machine) {
                    [
                        .local(.listSnapshots, on: server),
                        .run(.clusterRestoreSnapshot(nil), on: server),
                    ]
                } else {
                    [.run(.clusterRestoreSnapshot(snapshot), on: .thisMachine)]
                }
            case .run(.clusterRebuild(nil), .thisMachine):
                [.run(.clusterRebuild(backup: backup), on: .thisMachine)]
            default: [action]
            }
        }
    }
}

extension Remedy.Option {
    /// The file sorts last, so that it overrides the operator's files without changing them.
    fileprivate var dropInCommand: String {
        let (key, value) = setting
        return "echo \("\(key): \(value)".shellQuoted) > /etc/edgevpn/config.d/zz-\(key).yaml"
    }
}
