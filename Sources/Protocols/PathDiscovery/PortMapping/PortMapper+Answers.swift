import MeshBase
import NetAddress

/// What a gateway says.
extension PortMapper {
    /// Handles a datagram that came to the mapper's port or to the announcements' group.
    package mutating func receive(
        _ datagram: [UInt8], from source: SocketAddress, at now: BootInstant,
        random: inout SeededGenerator, into actions: inout [PortMappingAction]
    ) {
        guard source.ip == gateway else { return }
        if source.port == PCP.port {
            receiveFromServer(datagram, at: now, into: &actions)
        } else if method == .upnp, attempts > 0, upnp.description == nil,
            let url = UPnP.location(datagram), url.address.ip == source.ip
        {
            upnp.description = url
            let request = UPnPClient.Request(bytes: UPnP.get(url), server: url.address)
            send(request, at: now, into: &actions)
        }
    }

    private mutating func receiveFromServer(
        _ datagram: [UInt8], at now: BootInstant, into actions: inout [PortMappingAction]
    ) {
        if let announced = PCP.announcedEpoch(datagram) {
            compareEpoch(announced, at: now, into: &actions)
        } else if attempts > 0, method == .pcp, let answer = PCP.answer(datagram, nonce: nonce) {
            if let epoch = answer.epoch { recordEpoch(epoch, .pcp, at: now) }
            guard answer.result == 0, let external = answer.external,
                answer.internalPort == internalPort
            else {
                giveUp(at: now, into: &actions)
                return
            }
            recordMapping(to: external, lifetime: answer.lifetime, at: now, into: &actions)
        } else if let answer = NATPMP.answer(datagram) {
            handle(answer, at: now, into: &actions)
        }
    }

    private mutating func handle(
        _ answer: NATPMP.Answer, at now: BootInstant, into actions: inout [PortMappingAction]
    ) {
        let isAwaited = attempts > 0 && method == .natPMP
        switch answer {
        case .address(let ip, let epoch):
            guard isAwaited, let gateway else {
                // RFC 6886 section 3.2.1: gateways announce their address when they start.
                compareEpoch(epoch, at: now, into: &actions)
                return
            }
            recordEpoch(epoch, .natPMP, at: now)
            externalAddress = ip
            let request = NATPMP.mapRequest(
                internalPort: internalPort, suggested: mapping?.external.port ?? internalPort,
                lifetime: Self.lifetime)
            actions.append(.send(request, to: SocketAddress(ip: gateway, port: PCP.port)))
        case .mapped(let answer, let port):
            guard isAwaited, answer.internalPort == internalPort, let ip = externalAddress
            else { return }
            recordMapping(
                to: SocketAddress(ip: ip, port: port), lifetime: answer.lifetime, at: now,
                into: &actions)
        case .refused:
            if isAwaited { giveUp(at: now, into: &actions) }
        }
    }

    /// Asks anew when the gateway's clock started anew, since its tables are lost then.
    ///
    /// RFC 6887 section 8.5 compares how much time went by for both. That overlooks a gateway that restarts
    /// within seconds of its answer; but tables that began after the mapping was made do not hold it.
    private mutating func compareEpoch(
        _ value: UInt32, at now: BootInstant, into actions: inout [PortMappingAction]
    ) {
        // While something is asked, its answer brings the clock.
        guard let former = epoch, attempts == 0 else { return }
        epoch = Epoch(value: value, receivedAt: now, method: former.method)
        guard let mapping else {
            // It mapped before, was away, and is back.
            restart(at: now, into: &actions)
            return
        }
        let ours = (now - former.receivedAt).inSeconds
        let theirs = Double(value) - Double(former.value)
        let isYounger = (now - mapping.madeAt).inSeconds >= Double(value)
        guard
            isYounger || theirs < -1 || theirs + 2 < ours * 15 / 16 || ours + 2 < theirs * 15 / 16
        else { return }
        renew(at: now, into: &actions)
    }

    /// Handles what came back in a TCP connection; `nil` when nothing did.
    package mutating func exchanged(
        _ identifier: UInt32, answer: [UInt8]?, at now: BootInstant,
        random: inout SeededGenerator, into actions: inout [PortMappingAction]
    ) {
        guard upnp.exchange == identifier, let client else { return }
        upnp.exchange = nil
        guard let answer, let reply = UPnP.answer(answer) else {
            giveUp(at: now, into: &actions)
            return
        }
        if upnp.isVerifying {
            upnp.isVerifying = false
            if mapping == nil || UPnP.names(client, in: reply) {
                keepMapping()
            } else {
                sendRequest(at: now, into: &actions)
            }
            return
        }
        let step = upnp.advance(
            reply, client: client, internalPort: internalPort,
            suggested: mapping?.external.port ?? unusedPort, random: &random)
        switch step {
        case .request(let request): send(request, at: now, into: &actions)
        case .mapped(let external):
            recordMapping(to: external, lifetime: UPnPClient.lease, at: now, into: &actions)
        case .failed: giveUp(at: now, into: &actions)
        }
    }

    /// A port to which nobody has sent. When UPnP is asked, members know for seconds how the NAT shows our
    /// own port, and a Linux router that took their probes for its own goes on doing so although the port
    /// is mapped now.
    private var unusedPort: UInt16 {
        let other = internalPort ^ 0x8000
        return other < 1_024 ? other + 1_024 : other
    }
}
