import Configuration
import HTTPAPI
import Logging
import ProcessSupport
import Runtime

/// Where the API of a node listens.
enum APIListeners {
    /// Binds the `--api` address. For TCP, also binds the local socket, so that local commands find
    /// the node without `--api`.
    ///
    /// Failing to bind that socket is only a warning, because the requested address works.
    static func bind(_ address: APIAddress?, _ logger: Logger) async throws -> [APIServer] {
        guard let address else { return [] }
        let chosen: APIServer
        do {
            chosen = try await APIServer.bind(to: address)
        } catch let failure as APIListenError {
            throw CommandFailure.operating(failure.message, fix: failure.fix)
        }
        guard case .tcp = address else { return [chosen] }
        do {
            let local = try await APIServer.bind(to: DefaultAPIAddress.forNode)
            return [chosen, local]
        } catch {
            let reason = (error as? APIListenError)?.message ?? "\(error)"
            logger.warning("\(reason); pass --api \(chosen.address) to commands to reach this node")
            return [chosen]
        }
    }
}

/// Runs the API as a service that shuts down with the others.
struct APIService: Service {
    let server: APIServer
    let routes: Routes

    func run() async throws {
        try await server.run(routes)
    }
}
