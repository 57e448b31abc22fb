import MeshBase
import NetAddress

/// The state of the HTTP requests to a UPnP gateway.
struct UPnPClient {
    var description: UPnP.URL?
    /// The ID of the pending exchange.
    var exchange: UInt32?
    /// Whether the pending exchange checks that a mapping exists.
    var isVerifying = false
    private var externalAddress: IPAddress?
    /// The service in use, then those that have not been tried.
    private var controls: [UPnP.Control] = []
    private var control: UPnP.Control? { controls.first }
    private var port: UInt16 = 0
    private var isPermanent = false
    private var conflicts = 0

    static let lease: UInt32 = 3_600
    static let searchTargets = [
        "urn:schemas-upnp-org:device:InternetGatewayDevice:2",
        "urn:schemas-upnp-org:device:InternetGatewayDevice:1",
    ]
    /// More port conflicts than this are unlikely to be a coincidence.
    private static let conflictLimit = 4

    /// An HTTP request. Each uses its own TCP connection.
    struct Request {
        let bytes: [UInt8]
        let server: SocketAddress
    }

    enum Step {
        case request(Request)
        case mapped(SocketAddress)
        case failed
    }

    /// Handles the response to the last request and returns the next step.
    mutating func advance(
        _ reply: (status: Int, body: String), client: IPAddress, internalPort: UInt16,
        suggested: UInt16, random: inout SeededGenerator
    ) -> Step {
        guard let control else {
            guard reply.status == 200, let description else { return .failed }
            return begin(with: UPnP.controls(in: reply.body, from: description))
        }
        guard let external = externalAddress else {
            guard reply.status == 200,
                let text = UPnP.elements("NewExternalIPAddress", in: reply.body).first,
                let ip = IPAddress(text), ip.isIPv4, !ip.isUnspecified
            else { return begin(with: Array(controls.dropFirst())) }
            externalAddress = ip
            port = suggested
            return .request(addition(client, internalPort, control))
        }
        if reply.status == 200 { return .mapped(SocketAddress(ip: external, port: port)) }
        switch UPnP.elements("errorCode", in: reply.body).first {
        case "725" where !isPermanent:
            // OnlyPermanentLeasesSupported
            isPermanent = true
        case "718" where conflicts < Self.conflictLimit:
            // ConflictInMappingEntry
            conflicts += 1
            port = UInt16(1_024 + random.next() % 64_000)
        default: return begin(with: Array(controls.dropFirst()))
        }
        return .request(addition(client, internalPort, control))
    }

    /// Tries the first of `services`. A router also lists the connections that are idle.
    private mutating func begin(with services: [UPnP.Control]) -> Step {
        guard let first = services.first else { return .failed }
        controls = services
        externalAddress = nil
        return .request(first.request("GetExternalIPAddress"))
    }

    private func addition(
        _ client: IPAddress, _ internalPort: UInt16, _ control: UPnP.Control
    ) -> Request {
        let arguments = UPnP.add(
            port, to: client, internalPort: internalPort, lease: isPermanent ? 0 : Self.lease)
        return control.request("AddPortMapping", arguments)
    }

    /// Returns the request that renews a mapping, or `nil` if this gateway did not create it.
    func renewal(of port: UInt16, to client: IPAddress, internalPort: UInt16) -> Request? {
        guard let control, self.port == port else { return nil }
        return addition(client, internalPort, control)
    }

    /// Returns the request that checks whether a port is mapped.
    mutating func verification(of port: UInt16) -> Request? {
        guard let control else { return nil }
        isVerifying = true
        // Lookup and deletion take the same arguments.
        return control.request("GetSpecificPortMappingEntry", UPnP.entry(port))
    }

    func removal(of port: UInt16) -> Request? {
        control?.request("DeletePortMapping", UPnP.entry(port))
    }
}
