import HostNetwork
import NetAddress
import Testing

@Test func linkLocalNameserversKeepScope() throws {
    let file = ResolvConf(
        "search lan\nnameserver fe80::53%eth0\nnameserver 192.0.2.53\n",
        realPath: "/etc/resolv.conf")
    let local = try #require(IPAddress("fe80::53"))
    #expect(file.nameServers.first == local && file.nameServers.count == 2)
    #expect(file.scopes == [local: "eth0"])
}
