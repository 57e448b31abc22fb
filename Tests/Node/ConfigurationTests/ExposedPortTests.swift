import ClusterModel
import Configuration
import Testing

@Suite("Parsing exposed ports")
struct ExposedPortTests {
    @Test(
        "TRANSPORT/PORT is parsed, with an optional target port",
        arguments: [
            ("tcp/8080", .tcp(8080), 8080), ("tcp/80=8080", .tcp(80), 8080),
            ("UDP/53=5300", .udp(53), 5300),
        ] as [(String, ServicePort, UInt16)])
    func parsesExposedPort(text: String, port: ServicePort, target: UInt16) {
        #expect(ExposedPort(text) == ExposedPort(port, target: target))
    }

    @Test(
        "An invalid port is rejected",
        arguments: [
            "", "8080", "tcp", "tcp/", "tcp/0", "tcp/80=", "tcp/80=0", "tcp/65536", "sctp/80",
            "tcp/80/81",
            "tcp/+80", "tcp/80=127.0.0.1:80",
        ])
    func rejectsInvalidPort(text: String) {
        #expect(ExposedPort(text) == nil)
    }
}
