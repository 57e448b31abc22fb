import MeshBase
import NetAddress

/// Maps an external port on the gateway to this machine's UDP port.
///
/// 1. It tries PCP, then NAT-PMP, then UPnP.
/// 2. It renews the mapping at half its lifetime, with the protocol that created it.
/// 3. With PCP and NAT-PMP it polls the gateway's epoch, which the gateway also announces at
///    startup. With UPnP it polls the mapping itself.
/// 4. If the epoch resets or the mapping is gone, it renews immediately. If that fails, it starts
///    over.
/// 5. It deletes the mapping when the node stops.
package struct PortMapper {
    struct Mapping: Hashable {
        let method: PortMappingMethod
        let external: SocketAddress
        let madeAt: BootInstant
        let expiresAt: BootInstant

        var renewsAt: BootInstant { madeAt + (expiresAt - madeAt) / 2 }
    }

    /// The gateway's epoch: the seconds since its mapping table was initialized.
    struct Epoch {
        let value: UInt32
        let receivedAt: BootInstant
        let method: PortMappingMethod
    }

    let internalPort: UInt16
    /// Identifies the mapping to a PCP server. It is constant while the node runs.
    let nonce: [UInt8]
    private(set) var gateway: IPAddress?
    private(set) var client: IPAddress?
    /// The current mapping.
    private(set) var mapping: Mapping?
    var epoch: Epoch?
    /// The external address that NAT-PMP reports before a port is mapped.
    var externalAddress: IPAddress?
    var upnp = UPnPClient()
    /// The protocol in use.
    private(set) var method = PortMappingMethod.pcp
    /// Requests without a response in the current protocol; 0 while none is pending.
    private(set) var attempts = 0
    /// Whether the pending request renews the mapping.
    private var isRenewing = false
    private var nextStep: BootInstant?
    /// When to poll the gateway's epoch or the mapping next.
    private var nextCheck: BootInstant?
    private var nextExchange: UInt32 = 1
    /// Whether this gateway has ever mapped a port. If so, a failure is probably temporary.
    private var hasMapped = false
    private var retryDelay = Self.retryDelays.lowerBound

    /// RFC 6887 section 11.2.1 leaves the lifetime to the client. Other clients request this value
    /// too.
    static let lifetime: UInt32 = 7_200
    /// An on-link gateway responds in milliseconds. A protocol is abandoned after three losses.
    private static let responseTimeouts: [Duration] = [
        .milliseconds(250), .milliseconds(500), .seconds(1),
    ]
    /// UPnP devices may delay a search response by the one second that MX allows, and are slow.
    private static let searchTimeouts: [Duration] = [.seconds(1), .seconds(2), .seconds(3)]
    private static let exchangeTimeout = Duration.seconds(10)
    /// Many gateways do not announce a restart. A 24-byte poll on the local link is cheap compared
    /// with hours without a mapping.
    private static let epochInterval = Duration.seconds(15)
    /// The UPnP poll interval, which is longer because each poll needs a TCP connection.
    private static let verificationInterval = Duration.seconds(60)
    /// A gateway that is still booting or restarting fails like one without port mapping, so the
    /// delay starts short. It doubles only while the gateway has never mapped a port.
    private static let retryDelays = Duration.seconds(60)...Duration.seconds(600)

    package init(internalPort: UInt16, random: inout SeededGenerator) {
        self.internalPort = internalPort
        nonce = random.bytes(PCP.nonceCount)
    }

    /// The external address of the mapping.
    package var mapped: SocketAddress? { mapping?.external }
    package var mappedBy: PortMappingMethod? { mapping?.method }

    package var deadline: BootInstant? {
        earlier(earlier(nextStep, nextCheck), mapping?.expiresAt)
    }

    // MARK: - Inputs

    /// Sets the default gateway and starts over if it changed.
    package mutating func setGateway(
        _ gateway: IPAddress?, client: IPAddress?, _ context: inout PortMappingContext
    ) {
        guard gateway != self.gateway || client != self.client else { return }
        self.gateway = gateway
        self.client = client
        epoch = nil
        nextCheck = nil
        hasMapped = false
        retryDelay = Self.retryDelays.lowerBound
        forgetMapping(&context)
        if gateway == nil || client == nil {
            nextStep = nil
        } else {
            begin(.pcp, &context)
        }
    }

    package mutating func timeout(_ context: inout PortMappingContext) {
        if let mapping, mapping.expiresAt <= context.now {
            forgetMapping(&context)
            begin(.pcp, &context)
            return
        }
        if let due = nextCheck, due <= context.now { checkGateway(&context) }
        guard let due = nextStep, due <= context.now else { return }
        nextStep = nil
        if attempts == 0, mapping != nil {
            renew(&context)
        } else if attempts == 0 {
            begin(.pcp, &context)
        } else if attempts < Self.responseTimeouts.count, upnp.exchange == nil {
            sendRequest(&context)
        } else {
            giveUp(&context)
        }
    }

    /// Deletes the mapping before the node stops.
    package mutating func leave(_ context: inout PortMappingContext) {
        nextStep = nil
        nextCheck = nil
        guard let mapping, let gateway, let client else { return }
        self.mapping = nil
        let server = SocketAddress(ip: gateway, port: PCP.port)
        switch mapping.method {
        case .pcp:
            let request = PCP.request(
                lifetime: 0, client: client, nonce: nonce, internalPort: internalPort,
                suggested: nil)
            context.act(.send(request, to: server))
        case .natPMP:
            // RFC 6886 section 3.4.
            let request = NATPMP.mapRequest(internalPort: internalPort, suggested: 0, lifetime: 0)
            context.act(.send(request, to: server))
        case .upnp:
            if let request = upnp.removal(of: mapping.external.port) {
                context.act(.exchange(nextExchange, request.bytes, with: request.server))
                nextExchange &+= 1
            }
        }
    }

    // MARK: - Requests

    mutating func begin(_ method: PortMappingMethod, _ context: inout PortMappingContext) {
        self.method = method
        attempts = 0
        externalAddress = nil
        if !(isRenewing && method == .upnp) { upnp = UPnPClient() }
        sendRequest(&context)
    }

    /// Renews the mapping with the protocol that created it.
    mutating func renew(_ context: inout PortMappingContext) {
        isRenewing = true
        begin(method, &context)
    }

    mutating func sendRequest(_ context: inout PortMappingContext) {
        guard let gateway, let client else { return }
        let server = SocketAddress(ip: gateway, port: PCP.port)
        let timeouts = method == .upnp ? Self.searchTimeouts : Self.responseTimeouts
        nextStep = context.now + timeouts[min(attempts, timeouts.count - 1)]
        attempts += 1
        switch method {
        case .pcp:
            let request = PCP.request(
                lifetime: Self.lifetime, client: client, nonce: nonce,
                internalPort: internalPort, suggested: mapping?.external)
            context.act(.send(request, to: server))
        case .natPMP:
            context.act(.send(NATPMP.addressRequest, to: server))
        case .upnp:
            if isRenewing, let port = mapping?.external.port,
                let request = upnp.renewal(of: port, to: client, internalPort: internalPort)
            {
                send(request, &context)
                return
            }
            for target in UPnPClient.searchTargets {
                for address in [gateway, UPnP.group] {
                    context.act(
                        .send(
                            UPnP.search(target),
                            to: SocketAddress(ip: address, port: UPnP.searchPort)))
                }
            }
        }
    }

    /// Sends an HTTP request to a UPnP gateway.
    mutating func send(_ request: UPnPClient.Request, _ context: inout PortMappingContext) {
        upnp.exchange = nextExchange
        context.act(.exchange(nextExchange, request.bytes, with: request.server))
        nextExchange &+= 1
        nextStep = context.now + Self.exchangeTimeout
    }

    /// Polls the epoch with the protocol that reported it, or checks with UPnP that the mapping
    /// exists.
    private mutating func checkGateway(_ context: inout PortMappingContext) {
        if let method = epoch?.method {
            nextCheck = context.now + Self.epochInterval
            guard attempts == 0, let gateway, let client else { return }
            let request =
                method == .pcp ? PCP.announceRequest(client: client) : NATPMP.addressRequest
            context.act(.send(request, to: SocketAddress(ip: gateway, port: PCP.port)))
            return
        }
        nextCheck = mapping == nil ? nil : context.now + Self.verificationInterval
        guard attempts == 0, let mapping, mapping.method == .upnp,
            let request = upnp.verification(of: mapping.external.port)
        else { return }
        attempts = 1
        isRenewing = true
        send(request, &context)
    }

    // MARK: - Results

    /// Records the epoch that the gateway reported.
    mutating func recordEpoch(
        _ value: UInt32, _ method: PortMappingMethod, at now: BootInstant
    ) {
        epoch = Epoch(value: value, receivedAt: now, method: method)
        if nextCheck == nil { nextCheck = now + Self.epochInterval }
    }

    mutating func recordMapping(
        to external: SocketAddress, lifetime: UInt32, _ context: inout PortMappingContext
    ) {
        guard external.isUsableCandidate else {
            giveUp(&context)
            return
        }
        // Clamp the lifetime, to avoid constant renewals and to detect a lost mapping eventually.
        let span = Duration.seconds(Int64(min(max(lifetime, 120), 86_400)))
        let isNew = mapping?.external != external
        let mapping = Mapping(
            method: method, external: external, madeAt: context.now, expiresAt: context.now + span)
        self.mapping = mapping
        hasMapped = true
        retryDelay = Self.retryDelays.lowerBound
        keepMapping()
        if method == .upnp, epoch == nil { nextCheck = context.now + Self.verificationInterval }
        if isNew { context.act(.changed) }
    }

    /// Treats the mapping as valid and schedules its renewal.
    mutating func keepMapping() {
        isRenewing = false
        attempts = 0
        nextStep = mapping?.renewsAt
    }

    /// Abandons the current protocol, and tries the next one or backs off.
    mutating func giveUp(_ context: inout PortMappingContext) {
        upnp.exchange = nil
        if isRenewing {
            // The gateway may have restarted, so start over.
            forgetMapping(&context)
            begin(.pcp, &context)
        } else if let next = method.next {
            begin(next, &context)
        } else {
            attempts = 0
            nextStep = context.now + retryDelay
            if !hasMapped { retryDelay = min(retryDelay * 2, Self.retryDelays.upperBound) }
        }
    }

    private mutating func forgetMapping(_ context: inout PortMappingContext) {
        isRenewing = false
        guard mapping != nil else { return }
        mapping = nil
        context.act(.changed)
    }
}
