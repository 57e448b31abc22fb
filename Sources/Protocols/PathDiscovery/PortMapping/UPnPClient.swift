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
    private var control: (service: String, url: UPnP.URL)?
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

        init(bytes: [UInt8], server: SocketAddress) {
            self.bytes = bytes
            self.server = server
        }

        init(
            _ action: String, _ arguments: [(String, String)] = [], service: String,
            at url: UPnP.URL
        ) {
            bytes = UPnP.call(action, arguments, service: service, at: url)
            server = url.address
        }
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
        guard let (service, url) = control else {
            guard reply.status == 200, let description,
                let found = UPnP.control(in: reply.body, from: description)
            else { return .failed }
            control = found
            return .request(
                Request("GetExternalIPAddress", service: found.service, at: found.url))
        }
        guard let external = externalAddress else {
            guard reply.status == 200,
                let text = UPnP.elements("NewExternalIPAddress", in: reply.body).first,
                let ip = IPAddress(text), ip.isIPv4
            else { return .failed }
            externalAddress = ip
            port = suggested
            return .request(addition(client, internalPort, service, url))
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
        default: return .failed
        }
        return .request(addition(client, internalPort, service, url))
    }

    private func addition(
        _ client: IPAddress, _ internalPort: UInt16, _ service: String, _ url: UPnP.URL
    ) -> Request {
        let arguments = UPnP.add(
            port, to: client, internalPort: internalPort, lease: isPermanent ? 0 : Self.lease)
        return Request("AddPortMapping", arguments, service: service, at: url)
    }

    /// Returns the request that renews a mapping, or `nil` if this gateway did not create it.
    func renewal(of port: UInt16, to client: IPAddress, internalPort: UInt16) -> Request? {
        guard let (service, url) = control, self.port == port else { return nil }
        return addition(client, internalPort, service, url)
    }

    /// Returns the request that checks whether a port is mapped.
    mutating func verification(of port: UInt16) -> Request? {
        guard let (service, url) = control else { return nil }
        isVerifying = true
        // Lookup and deletion take the same arguments.
        return Request(
            "GetSpecificPortMappingEntry", UPnP.entry(port), service: service, at: url)
    }

    func removal(of port: UInt16) -> Request? {
        guard let (service, url) = control else { return nil }
        return Request("DeletePortMapping", UPnP.entry(port), service: service, at: url)
    }
}
