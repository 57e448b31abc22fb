import Foundation
import Testing

extension MeshTests {
    @Suite("A DHCP client that writes resolv.conf")
    struct DHCPClientTests {
        @Test("Mesh names resolve by default, and a new lease reaches both resolv.conf files")
        func newLease() async throws {
            try await withMesh { mesh in
                let world = try await ResolverLab(.file, try await mesh.machine("alpha"))
                let client = """
                    mount -t tmpfs none /usr/local/sbin; cd /usr/local/sbin
                    echo 'cat $new_resolv_conf > $resolv_conf' >dhclient-script
                    chmod 755 dhclient-script; cp /bin/sleep dhclient
                    echo nameserver 192.0.2.98 >/etc/resolv.conf
                    echo bound; exec ./dhclient infinity
                    """
                try await world.start(["sh", "-ec", client]).waitForOutput("bound")
                let node = try await world.upWithDefaultIntegration()
                try await node.waitForOutput("configured the system resolver (file)")
                let own = try #require(try await world.machine.status().node.ipv6)
                // No network event accompanies a renewal.
                let lease = "search cafe.example\nnameserver 192.0.2.99\n"
                _ = try await world.run(["sh", "-c", "printf '\(lease)' >/etc/resolv.conf"])
                try await eventually("the node's file has the new domain", within: .seconds(10)) {
                    try await world.resolvConf.contains("search lab.internal cafe.example")
                }
                #expect(try await world.onDisk("resolv.conf") == lease)
                #expect(try await world.lookUp("alpha") == own)
            }
        }
    }
}
