import MeshBase
import ProcessSupport

extension Remedy {
    /// Moves a running node to the mesh of another token. Its state directory belongs to the
    /// current mesh, so a new token alone would stop it from starting.
    ///
    /// - Parameter tokenFile: the value of `--token-file`, if the node has one.
    package static func changingMesh(
        _ service: ServiceCommands, stateDirectory: String, tokenFile: String?
    ) -> Remedy {
        let leave = Action.shell(NodeServiceError.leaveCommand(stateDirectory: stateDirectory))
        guard let stop = service.stop else {
            return Remedy(.manual("stop the node")).then(leave)
                .then(.manual("run `edgevpn-swift up --token-file FILE` with your other options"))
        }
        let file = tokenFile ?? InstalledService.tokenFile
        return Remedy(.manual("save that mesh's token as \(file)"))
            .then(.shell(stop)).then(leave).then(.shell(service.start))
    }
}
