import CSandbox
import Glibc
import Testing

@Test("The system call filter rejects packet sockets in both forms, and allows datagram sockets")
func packetSockets() async {
    await #expect(processExitsWith: .success) {
        let flags = Int32(SOCK_CLOEXEC.rawValue)
        let isInstalled = csandbox_filter() == 0
        let areRejected = [(AF_PACKET, SOCK_RAW), (AF_INET, SOCK_PACKET)].allSatisfy {
            socket($0, Int32($1.rawValue) | flags, 0) < 0 && errno == ENOSYS
        }
        _exit(
            isInstalled && areRejected
                && socket(AF_INET, Int32(SOCK_DGRAM.rawValue) | flags, 0) >= 0 ? 0 : 1)
    }
}
