import Configuration
import Operations
import ProcessSupport

/// The endpoint that a guest's client connects to.
package struct GuestEndpoint {
    /// The value of `--endpoint`; `nil` for the node's own address.
    let endpoint: String?

    package init(_ endpoint: String?) { self.endpoint = endpoint }

    /// Validates the endpoint before anything is changed.
    func check() throws(CommandFailure) {
        if let endpoint { _ = try location(endpoint, port: 1) }
    }

    /// Returns `HOST:PORT`, with the node's port if the option has none.
    package func value(for access: GuestAccessModel) throws(CommandFailure) -> String {
        let port = access.endpoints.first?.split(separator: ":").last.flatMap { UInt16($0) }
        if let endpoint { return "\(try location(endpoint, port: port ?? 0))" }
        guard let first = access.endpoints.first else {
            throw .operating(
                "no address of \(access.member) is known",
                fix: "specify one with `--endpoint HOST:PORT`")
        }
        return first
    }

    private func location(_ text: String, port: UInt16) throws(CommandFailure) -> HostAndPort {
        guard let location = HostAndPort(text, port: port) else {
            throw .usageError(
                "--endpoint", "\(text.prefix(80)) is not a valid endpoint",
                fix: "use HOST:PORT, for example home.example.org:41641")
        }
        return location
    }
}
