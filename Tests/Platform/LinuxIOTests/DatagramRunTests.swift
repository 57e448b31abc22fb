import Glibc
import LinuxIO
import NetAddress
import Testing

@Suite("Datagram runs")
struct DatagramRunTests {
    @Test("Datagrams of any sizes keep their boundaries and order, and equal ones share a run")
    func boundaries() throws {
        let (sender, receiver) = (try UDPSocket(port: 0), try UDPSocket(port: 0))
        try sender.connect(to: SocketAddress(ip: .v4(0x7F00_0001), port: receiver.port))
        let repeats = [
            (50, 1_452), (1, 96), (2, 1_452), (1, 9_000), (130, 32), (1, 33), (1, 65_507),
        ]
        let sent = repeats.flatMap { repeatElement($1, count: $0) }.enumerated().map {
            [UInt8](repeating: UInt8($0), count: $1)
        }
        var writer = DatagramRunWriter(sender)
        for datagram in sent { writer.write(datagram[...]) }
        writer.flush()
        var (received, runs) = ([[UInt8]](), 0)
        var entry = pollfd(fd: receiver.descriptor, events: Int16(POLLIN), revents: 0)
        while received.count < sent.count, poll(&entry, 1, 10_000) == 1 {
            receiver.receiveRuns { run, _ in
                runs += 1
                run.forEachDatagram { received.append(Array($0)) }
            }
        }
        #expect(received == sent)
        #expect(runs == 9)
    }
}
