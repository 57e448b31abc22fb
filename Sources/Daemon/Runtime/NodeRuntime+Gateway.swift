import LinuxIO
import MeshNode
import PathDiscovery

/// Port mapping on the gateway.
extension NodeRuntime {
    func setGateway(_ gateway: GatewayLink?) {
        guard let gatewaySockets else { return }
        gatewaySockets.use(gateway)
        step(.gatewayChanged(gateway))
    }

    func drainGateway() {
        for (bytes, source) in gatewaySockets?.receive() ?? [] {
            step(.gateway(.datagram(bytes, from: source)))
        }
    }

    func executeGatewayAction(_ action: PortMappingAction) {
        switch action {
        case .send(let datagram, let target): gatewaySockets?.send(datagram, to: target)
        case .exchange(let identifier, let request, let address):
            // The exchange blocks until the gateway responds.
            try? WorkerThread(name: "evpn-gateway") {
                let answer = GatewaySockets.exchange(request, with: address)
                Task { await self.handleGatewayResponse(identifier, answer) }
            }.detach()
        case .changed: break
        }
    }

    func handleGatewayResponse(_ identifier: UInt32, _ answer: [UInt8]?) {
        step(.gateway(.exchanged(identifier, answer: answer)))
        publish()
    }
}
