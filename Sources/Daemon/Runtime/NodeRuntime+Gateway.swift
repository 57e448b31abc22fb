import LinuxIO
import MeshNode
import PathDiscovery

/// Port mapping on the gateway.
extension NodeRuntime {
    func setGateway(_ gateway: GatewayLink?) {
        guard let gatewayTalker else { return }
        gatewayTalker.use(gateway)
        step(.gatewayChanged(gateway))
    }

    func hearGateway() {
        for (bytes, source) in gatewayTalker?.receive() ?? [] {
            step(.gateway(.datagram(bytes, from: source)))
        }
    }

    func tellGateway(_ action: PortMappingAction) {
        switch action {
        case .send(let datagram, let target): gatewayTalker?.send(datagram, to: target)
        case .exchange(let identifier, let request, let address):
            // The exchange blocks until the gateway responds.
            try? WorkerThread(name: "evpn-gateway") {
                let answer = GatewaySockets.exchange(request, with: address)
                Task { await self.gatewayAnswered(identifier, answer) }
            }.detach()
        case .changed: break
        }
    }

    func gatewayAnswered(_ identifier: UInt32, _ answer: [UInt8]?) {
        step(.gateway(.exchanged(identifier, answer: answer)))
        publish()
    }
}
