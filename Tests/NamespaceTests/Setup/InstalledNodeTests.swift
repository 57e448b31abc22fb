import Foundation
import Testing

extension MeshTests {
    @Suite("A node with the installed files")
    struct InstalledNodeTests {
        @Test(
            "Its token loses the right to vote, and the mesh stays unreachable after a clean stop")
        func outlastsTheNode() async throws {
            try await withMesh(policy: ["--nodes", "1", "--genesis", "single"]) { mesh in
                let anna = try await mesh.lan(["anna", "bert"])[0]
                try await anna.host.ip("route add default via 192.168.60.2")
                let layers = "\(anna.directory)/etc"
                let script = """
                    set -e
                    mkdir -p "$0/edgevpn" "$0/layers"
                    chmod 700 "$0/edgevpn"
                    install -m 600 "$1" "$0/edgevpn/token"
                    echo 'cluster: etcd' >"$0/edgevpn/config.yaml"
                    mount -t tmpfs tmpfs "$0/layers"
                    mkdir "$0/layers/upper" "$0/layers/scratch"
                    mount -t overlay overlay /etc -o "lowerdir=/etc,upperdir=$0/layers/upper,workdir=$0/layers/scratch"
                    mkdir -p /etc/edgevpn
                    mount --bind "$0/edgevpn" /etc/edgevpn
                    shift
                    exec "$@"
                    """
                let node = try anna.host.start(
                    ["sh", "-c", script, layers, anna.tokenPath, try Lab.binary(), "up"]
                        + ["--config", "/etc/edgevpn/config.yaml", "--state-dir", anna.state]
                        + ["--api", anna.api, "--hostname", "anna", "--dns-integration", "off"])
                try await anna.answers(node)
                #expect(try await anna.ask(["cluster", "init"]).status == 0)
                let show = [try Lab.binary(), "token", "show", "--json", "--token-file"]
                func mayVote(_ path: String) async throws -> Bool {
                    let (status, output) = try await anna.host.attempt(show + [path])
                    try #require(status == 0, "\(output)")
                    return output.contains("\"voter\"")
                }
                #expect(try await mayVote(anna.tokenPath))
                try await eventually("the installed token cannot vote") {
                    try await !mayVote("\(layers)/edgevpn/token")
                }

                node.send(SIGTERM)
                #expect(try await node.end(within: waitLimit) == 0)
                let route = try await anna.host.attempt(["ip", "route", "get", "10.1.2.3"])
                #expect(route.output.contains("No route to host"), "\(route.output)")
            }
        }

        @Test("The boot guard stops systemd-networkd from deleting its routes")
        func configuresNetworkd() async throws {
            try await withMesh { mesh in
                let anna = try await mesh.lan(["anna"])[0]
                let script = """
                    set -e
                    for directory in /etc /run /var/lib; do mount -t tmpfs tmpfs $directory; done
                    mkdir /etc/edgevpn /run/systemd
                    install -m 600 "$1" /etc/edgevpn/token
                    touch /etc/edgevpn/config.yaml
                    "$0" internal-boot-guard
                    cat /run/systemd/networkd.conf.d/*.conf
                    """
                let (status, output) = try await anna.host.attempt([
                    "unshare", "--mount", "sh", "-c", script, try Lab.binary(), anna.tokenPath,
                ])
                #expect(status == 0, "\(output)")
                #expect(output.split(separator: "\n") == ["[Network]", "ManageForeignRoutes=no"])
            }
        }
    }
}
