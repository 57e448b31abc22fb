import MeshBase
import NetAddress

/// Handling of gateway responses.
extension PortMapper {
    /// Handles a datagram received on the mapper's port or the announcement multicast group.
    package mutating func receive(
        _ datagram: [UInt8], from source: SocketAddress, _ context: inout PortMappingContext
    ) {
        guard source.ip == gateway else { return }
        if source.port == PCP.port {
            receiveFromServer(datagram, &context)
        } else if method == .upnp, attempts > 0, upnp.description == nil,
            let url = UPnP.location(datagram), url.address.ip == source.ip
        {
            upnp.description = url
            let request = UPnPClient.Request(bytes: UPnP.get(url), server: url.address)
            send(request, &context)
        }
    }

    private mutating func receiveFromServer(
        _ datagram: [UInt8], _ context: inout PortMappingContext
    ) {
        if let announced = PCP.announcedEpoch(datagram) {
            compareEpoch(announced, &context)
        } else if attempts > 0, method == .pcp, let answer = PCP.answer(datagram, nonce: nonce) {
            if let epoch = answer.epoch { recordEpoch(epoch, .pcp, at: context.now) }
            guard answer.result == 0, let external = answer.external,
                answer.internalPort == internalPort
            else {
                giveUp(&context)
                return
            }
            recordMapping(to: external, lifetime: answer.lifetime, &context)
        } else if let answer = NATPMP.answer(datagram) {
            handle(answer, &context)
        }
    }

    private mutating func handle(_ answer: NATPMP.Answer, _ context: inout PortMappingContext) {
        let isAwaited = attempts > 0 && method == .natPMP
        switch answer {
        case .address(let ip, let epoch):
            guard isAwaited, let gateway else {
                // RFC 6886 section 3.2.1: gateways announce their address when they start.
                compareEpoch(epoch, &context)
                return
            }
            recordEpoch(epoch, .natPMP, at: context.now)
            externalAddress = ip
            let request = NATPMP.mapRequest(
                internalPort: internalPort, suggested: mapping?.external.port ?? internalPort,
                lifetime: Self.lifetime)
            context.act(.send(request, to: SocketAddress(ip: gateway, port: PCP.port)))
        case .mapped(let answer, let port):
            guard isAwaited, answer.internalPort == internalPort, let ip = externalAddress
            else { return }
            recordMapping(
                to: SocketAddress(ip: ip, port: port), lifetime: answer.lifetime, &context)
        case .refused:
            if isAwaited { giveUp(&context) }
        }
    }

    /// Renews the mapping if the epoch shows that the gateway restarted and lost its state.
    ///
    /// RFC 6887 section 8.5 compares the elapsed time on both sides, which misses a restart within
    /// seconds of a response. So the mapping is also renewed if the epoch started after it was
    /// created.
    private mutating func compareEpoch(_ value: UInt32, _ context: inout PortMappingContext) {
        // The response to a pending request will carry the epoch.
        guard let former = epoch, attempts == 0 else { return }
        epoch = Epoch(value: value, receivedAt: context.now, method: former.method)
        guard let mapping else {
            // A gateway that used to map ports is back after an outage.
            begin(.pcp, &context)
            return
        }
        let ours = (context.now - former.receivedAt).inSeconds
        let theirs = Double(value) - Double(former.value)
        // A gateway counts whole seconds of its clock, so the value can exceed its age by one.
        let isYounger = (context.now - mapping.madeAt).inSeconds + 1 > Double(value)
        guard
            isYounger || theirs < -1 || theirs + 2 < ours * 15 / 16 || ours + 2 < theirs * 15 / 16
        else { return }
        renew(&context)
    }

    /// Handles the response of an HTTP exchange; `nil` if there was none.
    package mutating func exchanged(
        _ identifier: UInt32, answer: [UInt8]?, _ context: inout PortMappingContext
    ) {
        guard upnp.exchange == identifier, let client else { return }
        upnp.exchange = nil
        guard let answer, let reply = UPnP.answer(answer) else {
            giveUp(&context)
            return
        }
        if upnp.isVerifying {
            upnp.isVerifying = false
            if mapping == nil || UPnP.names(client, in: reply) {
                keepMapping()
            } else {
                sendRequest(&context)
            }
            return
        }
        let step = upnp.advance(
            reply, client: client, internalPort: internalPort,
            suggested: mapping?.external.port ?? unusedPort, random: &context.random)
        switch step {
        case .request(let request): send(request, &context)
        case .mapped(let external):
            recordMapping(to: external, lifetime: UPnPClient.lease, &context)
        case .failed: giveUp(&context)
        }
    }

    /// An external port that no peer has probed. By the time UPnP is tried, members have been
    /// probing the usual port for seconds, and a Linux router keeps delivering those flows to
    /// itself even after that port is mapped.
    private var unusedPort: UInt16 {
        let other = internalPort ^ 0x8000
        return other < 1_024 ? other + 1_024 : other
    }
}
