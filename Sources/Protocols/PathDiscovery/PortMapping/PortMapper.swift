import MeshBase
import NetAddress

/// Asks the gateway to forward a port of its own to this machine's UDP port.
///
///     1. a gateway is known: PCP, and what does not answer is asked by NAT-PMP, then by UPnP
///     2. it answers: the mapping is renewed at half its lifetime, by the protocol that made it
///     3. PCP and NAT-PMP tell the gateway's clock (its epoch): it is asked for now and then, and announced
///        when the gateway starts; by UPnP the gateway is asked whether the mapping exists
///     4. the clock started anew, or the mapping is gone: it is renewed at once; renewals fail: from the
///        beginning
///     5. the node leaves: the mapping is removed
package struct PortMapper {
    struct Mapping: Hashable {
        let method: PortMappingMethod
        let external: SocketAddress
        let madeAt: BootInstant
        let expiresAt: BootInstant

        var renewsAt: BootInstant { madeAt + (expiresAt - madeAt) / 2 }
    }

    /// The gateway's clock, which counts from the beginning of its tables.
    struct Epoch {
        let value: UInt32
        let receivedAt: BootInstant
        let method: PortMappingMethod
    }

    let internalPort: UInt16
    /// Names our mapping to a PCP server; kept as long as the node runs.
    let nonce: [UInt8]
    private(set) var gateway: IPAddress?
    private(set) var client: IPAddress?
    /// The mapping that exists.
    private(set) var mapping: Mapping?
    var epoch: Epoch?
    /// What NAT-PMP says before it maps a port.
    var externalAddress: IPAddress?
    var upnp = UPnPClient()
    /// The protocol in use.
    private(set) var method = PortMappingMethod.pcp
    /// Requests by it that are not answered; 0 while nothing is asked.
    private(set) var attempts = 0
    /// Whether they renew the mapping.
    private var isRenewing = false
    private var nextStep: BootInstant?
    /// When the gateway is next asked for its epoch, or whether the mapping exists.
    private var nextCheck: BootInstant?
    private var nextExchange: UInt32 = 1
    /// Whether this gateway ever mapped a port: then it is away, not unwilling.
    private var hasMapped = false

    /// RFC 6887 section 11.2.1 leaves it to the client; what others ask for, too.
    static let lifetime: UInt32 = 7_200
    /// A gateway of this link answers in milliseconds; three losses are borne.
    private static let answerTimeouts: [Duration] = [
        .milliseconds(250), .milliseconds(500), .seconds(1),
    ]
    /// UPnP devices answer a search within the second that it grants them, and slowly.
    private static let searchTimeouts: [Duration] = [.seconds(1), .seconds(2), .seconds(3)]
    private static let exchangeTimeout = Duration.seconds(10)
    /// Many gateways announce nothing when they start; 24 bytes on the own link are a small price for
    /// hours without a port.
    private static let epochInterval = Duration.seconds(15)
    /// By UPnP, which takes a TCP connection each time.
    private static let verificationInterval = Duration.seconds(60)
    /// Between two attempts at a gateway that maps nothing, and at one that did.
    private static let retryInterval = Duration.seconds(600)
    private static let returnInterval = Duration.seconds(60)

    package init(internalPort: UInt16, random: inout SeededGenerator) {
        self.internalPort = internalPort
        nonce = random.bytes(PCP.nonceCount)
    }

    /// Where the gateway listens for this node.
    package var mapped: SocketAddress? { mapping?.external }
    package var mappedBy: PortMappingMethod? { mapping?.method }

    package var deadline: BootInstant? {
        earlier(earlier(nextStep, nextCheck), mapping?.expiresAt)
    }

    // MARK: - Inputs

    /// Handles that the default route leads to another gateway, or is known for the first time.
    package mutating func setGateway(
        _ gateway: IPAddress?, client: IPAddress?, at now: BootInstant,
        into actions: inout [PortMappingAction]
    ) {
        guard gateway != self.gateway || client != self.client else { return }
        self.gateway = gateway
        self.client = client
        epoch = nil
        nextCheck = nil
        hasMapped = false
        forgetMapping(into: &actions)
        if gateway == nil || client == nil {
            nextStep = nil
        } else {
            begin(.pcp, at: now, into: &actions)
        }
    }

    package mutating func timeout(
        at now: BootInstant, random: inout SeededGenerator,
        into actions: inout [PortMappingAction]
    ) {
        if let mapping, mapping.expiresAt <= now {
            forgetMapping(into: &actions)
            begin(.pcp, at: now, into: &actions)
            return
        }
        if let due = nextCheck, due <= now { checkGateway(at: now, into: &actions) }
        guard let due = nextStep, due <= now else { return }
        nextStep = nil
        if attempts == 0, mapping != nil {
            renew(at: now, into: &actions)
        } else if attempts == 0 {
            begin(.pcp, at: now, into: &actions)
        } else if attempts < Self.answerTimeouts.count, upnp.exchange == nil {
            sendRequest(at: now, into: &actions)
        } else {
            giveUp(at: now, into: &actions)
        }
    }

    /// Removes the mapping, before the node leaves.
    package mutating func leave(into actions: inout [PortMappingAction]) {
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
            actions.append(.send(request, to: server))
        case .natPMP:
            // RFC 6886 section 3.4.
            let request = NATPMP.mapRequest(internalPort: internalPort, suggested: 0, lifetime: 0)
            actions.append(.send(request, to: server))
        case .upnp:
            if let request = upnp.removal(of: mapping.external.port) {
                actions.append(.exchange(nextExchange, request.bytes, with: request.server))
                nextExchange &+= 1
            }
        }
    }

    // MARK: - Requests

    private mutating func begin(
        _ method: PortMappingMethod, at now: BootInstant,
        into actions: inout [PortMappingAction]
    ) {
        self.method = method
        attempts = 0
        externalAddress = nil
        if !(isRenewing && method == .upnp) { upnp = UPnPClient() }
        sendRequest(at: now, into: &actions)
    }

    /// Renews the mapping by the protocol that made it.
    mutating func renew(at now: BootInstant, into actions: inout [PortMappingAction]) {
        isRenewing = true
        begin(method, at: now, into: &actions)
    }

    /// Asks for a mapping, from the beginning.
    mutating func restart(at now: BootInstant, into actions: inout [PortMappingAction]) {
        begin(.pcp, at: now, into: &actions)
    }

    mutating func sendRequest(
        at now: BootInstant, into actions: inout [PortMappingAction]
    ) {
        guard let gateway, let client else { return }
        let server = SocketAddress(ip: gateway, port: PCP.port)
        let timeouts = method == .upnp ? Self.searchTimeouts : Self.answerTimeouts
        nextStep = now + timeouts[min(attempts, timeouts.count - 1)]
        attempts += 1
        switch method {
        case .pcp:
            let request = PCP.request(
                lifetime: Self.lifetime, client: client, nonce: nonce,
                internalPort: internalPort, suggested: mapping?.external)
            actions.append(.send(request, to: server))
        case .natPMP:
            actions.append(.send(NATPMP.addressRequest, to: server))
        case .upnp:
            if isRenewing, let port = mapping?.external.port,
                let request = upnp.renewal(of: port, to: client, internalPort: internalPort)
            {
                send(request, at: now, into: &actions)
                return
            }
            for target in UPnPClient.searchTargets {
                for address in [gateway, UPnP.group] {
                    actions.append(
                        .send(
                            UPnP.search(target),
                            to: SocketAddress(ip: address, port: UPnP.searchPort)))
                }
            }
        }
    }

    /// Sends an HTTP request to a UPnP gateway.
    mutating func send(
        _ request: UPnPClient.Request, at now: BootInstant,
        into actions: inout [PortMappingAction]
    ) {
        upnp.exchange = nextExchange
        actions.append(.exchange(nextExchange, request.bytes, with: request.server))
        nextExchange &+= 1
        nextStep = now + Self.exchangeTimeout
    }

    /// Asks the gateway for its epoch, in the protocol in which it told it, or by UPnP whether the mapping
    /// exists.
    private mutating func checkGateway(
        at now: BootInstant, into actions: inout [PortMappingAction]
    ) {
        if let method = epoch?.method {
            nextCheck = now + Self.epochInterval
            guard attempts == 0, let gateway, let client else { return }
            let request =
                method == .pcp ? PCP.announceRequest(client: client) : NATPMP.addressRequest
            actions.append(.send(request, to: SocketAddress(ip: gateway, port: PCP.port)))
            return
        }
        nextCheck = mapping == nil ? nil : now + Self.verificationInterval
        guard attempts == 0, let mapping, mapping.method == .upnp,
            let request = upnp.verification(of: mapping.external.port)
        else { return }
        attempts = 1
        isRenewing = true
        send(request, at: now, into: &actions)
    }

    // MARK: - Outcomes

    /// Records what the gateway says its clock shows.
    mutating func recordEpoch(
        _ value: UInt32, _ method: PortMappingMethod, at now: BootInstant
    ) {
        epoch = Epoch(value: value, receivedAt: now, method: method)
        if nextCheck == nil { nextCheck = now + Self.epochInterval }
    }

    mutating func recordMapping(
        to external: SocketAddress, lifetime: UInt32, at now: BootInstant,
        into actions: inout [PortMappingAction]
    ) {
        guard external.isUsableCandidate else {
            giveUp(at: now, into: &actions)
            return
        }
        // Not so short that it is all that happens, and not so long that a lost one is not noticed.
        let span = Duration.seconds(Int64(min(max(lifetime, 120), 86_400)))
        let isNew = mapping?.external != external
        let mapping = Mapping(
            method: method, external: external, madeAt: now, expiresAt: now + span)
        self.mapping = mapping
        hasMapped = true
        keepMapping()
        if method == .upnp, epoch == nil { nextCheck = now + Self.verificationInterval }
        if isNew { actions.append(.changed) }
    }

    /// The mapping exists, until it is due.
    mutating func keepMapping() {
        isRenewing = false
        attempts = 0
        nextStep = mapping?.renewsAt
    }

    /// This protocol leads nowhere: the next one, or a pause.
    mutating func giveUp(at now: BootInstant, into actions: inout [PortMappingAction]) {
        upnp.exchange = nil
        if isRenewing {
            // A gateway that was restarted answers anew.
            forgetMapping(into: &actions)
            begin(.pcp, at: now, into: &actions)
        } else if let next = method.next {
            begin(next, at: now, into: &actions)
        } else {
            attempts = 0
            nextStep = now + (hasMapped ? Self.returnInterval : Self.retryInterval)
        }
    }

    private mutating func forgetMapping(into actions: inout [PortMappingAction]) {
        isRenewing = false
        guard mapping != nil else { return }
        mapping = nil
        actions.append(.changed)
    }

    package func fingerprint(into hash: inout Fingerprint) {
        hash.mix(gateway?.description ?? "-")
        hash.mix(mapping?.external.description ?? "-")
        hash.mix(mapping?.expiresAt)
        hash.mix(method.rawValue)
        hash.mix(attempts)
        hash.mix(nextStep)
        hash.mix(UInt64(epoch?.value ?? 0))
        hash.mix(externalAddress?.description ?? "-")
        hash.mix(nextCheck)
        hash.mix(hasMapped)
        hash.mix(UInt64(nextExchange))
        upnp.fingerprint(into: &hash)
    }
}
