import AccessFixtures
import AccessPolicy
import MeshBase
import NetAddress
import Testing

typealias Host = ExampleSite.Host

@Suite("The example site's flows")
struct ExampleFlowTests {
    private let filters = Dictionary(
        uniqueKeysWithValues: Host.machines.map { ($0, ExampleSite.filter(on: $0)) })

    /// Returns the verdict of every filter on the packet's way.
    private func verdicts(_ packet: TestPacket, _ from: Host, _ to: Host) -> [PacketVerdict] {
        var hops: [(Host, PacketDirection)] = []
        if from != .phone { hops.append((from.node, .outbound)) }
        if from == .phone && to.node != .alpha || to == .phone && from.node != .alpha {
            hops.append((.alpha, .forwarded))
        }
        if to != .phone { hops.append((to.node, .inbound)) }
        return hops.compactMap { filters[$0]?.verdict(packet.bytes, $1) }
    }

    @Test("Every filter on the way and `explain` agree with the table", arguments: [0, 1])
    func requests(family: Int) {
        #expect(ExampleSite.flows.count == 216)
        #expect(ExampleSite.flows.count { $0.isAllowed } == 37)
        for flow in ExampleSite.flows {
            let (source, target) = (flow.from.addresses[family], flow.to.addresses[family])
            let request = TestPacket(source, target, request: flow.service)
            let found = verdicts(request, flow.from, flow.to)
            // UDP to a client's port may look like a response, which needs a record.
            let passes = found.map { $0 == .allow || $0 == .udpRequest }
            #expect(Set(passes) == [flow.isAllowed], "\(flow): \(found)")
            for filter in filters.values {
                let decision = filter.evaluator.explain(
                    from: filter.endpoint(at: source), to: filter.endpoint(at: target), flow.service
                )
                #expect(decision.isAllowed == flow.isAllowed, "\(flow): \(decision)")
            }
        }
    }

    @Test("Responses, errors and fragments of an allowed flow pass", arguments: [0, 1])
    func companions(family: Int) {
        for flow in ExampleSite.flows where flow.isAllowed {
            let request = TestPacket(
                flow.from.addresses[family], flow.to.addresses[family], request: flow.service)
            let first = request.with { $0.fragment = (0, true) }
            let later = request.with { $0.fragment = (1_232, false) }
            for packet in [first, later, request.response.error()] {
                #expect(
                    !verdicts(packet, flow.from, flow.to).contains { $0.isDenied }, "\(flow)")
            }
            for packet in [request.response, request.error(), later.error()] {
                #expect(
                    !verdicts(packet, flow.to, flow.from).contains { $0.isDenied }, "\(flow)")
            }
        }
    }

    @Test("`explain` names the rule, or the rules for other ports")
    func explanations() throws {
        let filter = try #require(filters[.laptop])
        let explain = { (from: Host, to: Host, service: AccessService) in
            filter.evaluator.explain(
                from: filter.endpoint(at: from.addresses[0]),
                to: filter.endpoint(at: to.addresses[0]), service)
        }
        #expect(explain(.sensor, .beta, .tcp(8883...8883)) == .rule(1))
        #expect(explain(.sensor, .beta, .tcp(22...22)) == .denied(otherRules: [1]))
        #expect(explain(.sensor, .laptop, .ping) == .denied(otherRules: []))
        #expect(explain(.sensor, .laptop, .udp(53...53)) == .meshDNS)
        #expect(explain(.sensor, .plc, .udp(53...53)) == .denied(otherRules: []))
        #expect(explain(.alpha, .beta, .all) == .cluster)
        #expect(explain(.laptop, .world, .udp(5000...5001)) == .rule(2))
        #expect(explain(.laptop, .world, .udp(5000...5002)) == .denied(otherRules: [2]))

        let (sensor, laptop, beta) = (
            filter.endpoint(at: Host.sensor.addresses[0]),
            filter.endpoint(at: Host.laptop.addresses[0]),
            filter.endpoint(at: Host.beta.addresses[0])
        )
        #expect(filter.evaluator.allowsAny(from: sensor, to: beta))
        #expect(filter.evaluator.allowsAny(from: sensor, to: beta, .tcp(8000...9000)))
        #expect(!filter.evaluator.allowsAny(from: sensor, to: beta, .tcp(1...8882)))
        #expect(!filter.evaluator.allowsAny(from: sensor, to: laptop))
    }
}
