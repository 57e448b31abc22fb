import LinuxIO
import NetAddress
import Testing

@Suite("Listening ports")
struct ListeningPortsTests {
    /// Unused columns are omitted. The rows are listeners on loopback, on all addresses and on
    /// another address, followed by a connection.
    private static let table = """
          sl  local_address rem_address   st tx_queue rx_queue
           0: 0100007F:1F90 00000000:0000 0A 00000000:00000000
           1: 00000000:0016 00000000:0000 0A 00000000:00000000
           2: 05003C0A:0050 00000000:0000 0A 00000000:00000000
           3: 0100007F:0051 0100007F:C000 01 00000000:00000000
        """

    @Test("Only listeners on loopback or all addresses are parsed from the table")
    func table() {
        #expect(ListeningPorts.read(Self.table, state: "0A") == [8080, 22])
    }

    @Test("A new TCP or UDP listener appears in the list", arguments: ["127.0.0.1", "::1"])
    func listener(host: String) throws {
        let address = SocketAddress(ip: try #require(IPAddress(host)), port: 0)
        let stream = try StreamListener(boundTo: address)
        #expect(ListeningPorts.present("tcp").contains(stream.localAddress.port))
        let datagrams = try DatagramSocket(boundTo: address)
        #expect(ListeningPorts.present("udp").contains(datagrams.localAddress.port))
    }
}
