import Configuration
import HTTPAPI
import Logging
import ProcessSupport
import ServiceLifecycle

/// Where the API of a node listens.
enum APIListeners {
    /// Binds what `--api` says; beside a TCP address also the local socket, so that commands on this
    /// machine find the node without `--api`.
    ///
    /// A local socket that cannot be had is a warning then: the address that was asked for is there.
    static func bind(_ address: APIAddress?, _ logger: Logger) async throws -> [APIServer] {
        guard let address else { return [] }
        let chosen: APIServer
        do {
            chosen = try await APIServer.bind(to: address)
        } catch let failure as APIListenFailure {
            throw CommandFailure.operating(failure.message, fix: failure.fix)
        }
        guard case .tcp = address else { return [chosen] }
        do {
            let local = try await APIServer.bind(to: UsualAPI.ofNode)
            return [chosen, local]
        } catch {
            let reason = (error as? APIListenFailure)?.message ?? "\(error)"
            logger.warning("\(reason); pass --api \(chosen.address) to commands to reach this node")
            return [chosen]
        }
    }
}

/// The API as a part of the program that ends with the others.
struct APIService: Service {
    let server: APIServer
    let routes: Routes

    func run() async throws {
        try await cancelWhenGracefulShutdown {
            try await server.run(routes)
        }
    }
}
