import Configuration
import HTTPAPI
import NetAddress
import WebPage

/// Creates a one-time login for the web page, and starts listening if necessary.
package struct CreateLogin: NodeOperation, Codable {
    package static let route: Route = "POST /v1/ui/logins"

    /// `ADDRESS:PORT`; absent means a free port on loopback.
    let listen: String?
    /// Absent means full access.
    let readOnly: Bool?

    package init(listen: String?, readOnly: Bool = false) {
        self.listen = listen
        self.readOnly = readOnly
    }

    package func perform(on node: RunningNode) async throws(APIError) -> LoginModel {
        let access: WebAccess = readOnly == true ? .readOnly : .full
        let url = try await node.webPage.createLogin(
            access, at: try listen.map(Self.address), api: APIRoutes(forWebPageOn: node))
        return LoginModel(
            url: url, readOnly: access == .readOnly,
            expiresInSeconds: BrowserSessions.loginLifetime.components.seconds)
    }

    /// A wildcard address would make no URL, and would expose plain HTTP on every network.
    private static func address(_ text: String) throws(APIError) -> SocketAddress {
        guard let address = SocketAddress(text), !address.ip.isUnspecified else {
            throw APIError(
                .invalid, "\(quoted(text)) is not one IP address with a port",
                fix: "use 127.0.0.1:8080, for example, or this machine's mesh address and a port")
        }
        return address
    }
}

/// Creates a read-only login on loopback. A read-only client cannot choose where the node listens.
package struct CreateReadOnlyLogin: NodeOperation {
    package static let route: Route = "POST /v1/ui/read-only-logins"
    package static let allowsReadOnlyClients: Bool = true

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async throws(APIError) -> LoginModel {
        try await CreateLogin(listen: nil, readOnly: true).perform(on: node)
    }
}

/// Ends all logins and sessions of the web page, and stops listening.
package struct CloseWebPage: NodeOperation {
    package static let route: Route = "DELETE /v1/ui/logins"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async -> EmptyAnswer {
        await node.webPage.closeAll()
        return EmptyAnswer()
    }
}

/// The response of `ui`.
package struct LoginModel: Codable, Hashable, Sendable {
    /// Logs in the first browser that opens it.
    package var url: String
    package var readOnly: Bool
    package var expiresInSeconds: Int64
}
