import ClusterModel
import MeshBase
import Testing

@Suite("Datastore ports") struct ServicePortTests {
    @Test("The description lists every port")
    func descriptionListsEveryPort() {
        #expect(DatastoreKind.etcd.ports(of: .server).words == "TCP 2379, 2380")
        #expect(DatastoreKind.etcd.ports(of: .agent).isEmpty)
        var kubernetes = DatastoreKind("other")
        kubernetes.isKubernetes = true
        kubernetes.agentPorts = [10250]
        #expect(kubernetes.ports(of: .agent).words == "TCP 10250")
        #expect(kubernetes.ports(of: .agent, usesVXLAN: true).words == "TCP 10250 and UDP 8472")
    }

    @Test("A firewall report round-trips and rejects truncation")
    func firewallReportRoundTrips() throws {
        for dropped in [[], [.tcp(2379), .udp(8472)]] as [[ServicePort]] {
            let report = FirewallReport(dropped: dropped)
            #expect(try FirewallReport(decoding: report.encoded) == report)
            // A later release may append fields.
            #expect(try FirewallReport(decoding: report.encoded + [7]) == report)
        }
        let bytes = FirewallReport(dropped: [.tcp(2379)]).encoded
        for count in bytes.indices {
            #expect(throws: DecodingFailure.self) {
                try FirewallReport(decoding: Array(bytes[..<count]))
            }
        }
    }
}
