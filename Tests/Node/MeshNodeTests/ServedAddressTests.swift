import MeshNode
import Testing
import WireGuard

@Suite("Services that share an address")
struct ServedAddressTests {
    private func service(
        tcp: [UInt16] = [], udp: [UInt16] = [], on machines: [UInt64] = [1],
        in space: String = "dns"
    ) -> MeshService {
        var service = MeshService(kind: .balanced, namespace: space, name: "pihole")
        service.ports = tcp.map { MeshService.Port(name: "", isUDP: false, number: $0) }
        service.ports += udp.map { MeshService.Port(name: "", isUDP: true, number: $0) }
        service.machines = machines
        return service
    }

    private func address(_ services: MeshService...) -> ServedAddress {
        var address = ServedAddress()
        for service in services { _ = address.add(service) }
        address.removeServices(onlyOn: [9])
        return address
    }

    @Test("Only Services of one namespace with different ports share an address")
    func sharing() {
        let shared = address(
            service(tcp: [53]), service(udp: [53]), service(tcp: [53, 80]),
            service(tcp: [443], in: "web"))
        #expect(shared.ports == AnycastRoute.Ports(tcp: [53], udp: [53]))
    }

    @Test("A machine that is ready for all Services is preferred while it is present")
    func machines() {
        let shared = address(service(tcp: [53], on: [1, 2]), service(udp: [53], on: [2, 3]))
        #expect(shared.machines { _ in true } == [2])
        #expect(shared.machines { $0 != 2 } == [1, 3])
    }

    @Test(
        "A Service without a running machine has no open ports", arguments: [[], [9]] as [[UInt64]])
    func noMachines(machines: [UInt64]) {
        let shared = address(service(tcp: [53], on: [1, 2]), service(udp: [53], on: machines))
        #expect(shared.ports == AnycastRoute.Ports(tcp: [53]))
        #expect(address(service(tcp: [53], on: machines)).ports == AnycastRoute.Ports())
    }
}
