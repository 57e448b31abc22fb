import ClusterHost
import Foundation
import Installer
import ProcessSupport
import ClusterHost
import JSONCoding
import Testing
import YAML

@Suite("Installing and migrating on Kairos")
final class KairosMigrationTests {
    private let root: String = NSTemporaryDirectory() + "kairos-\(UUID())"
    private let unit: String = "/etc/systemd/system/multi-user.target.wants/edgevpn@kairos.service"
    private let override: String = "/etc/systemd/system/k3s.service.d/override.conf"
    private let token: String = "/var/lib/rancher/k3s/server/token"

    init() throws {
        for path in [
            "/etc/systemd/system.conf.d/edgevpn-kairos.env", "/oem/vpn_dns.yaml", unit, token,
        ] { try write(path) }
        try write(override, "[Service]\nExecStart=\nExecStart=k3s server\n")
        try write("/etc/systemd/resolved.conf", "[Resolve]\nDNS=127.0.0.1\n")
    }

    deinit { try? FileManager.default.removeItem(atPath: root) }

    private func write(_ path: String, _ text: String = "") throws {
        try updateFile(root + path, Array(text.utf8))
    }
    private func exists(_ path: String) -> Bool {
        FileManager.default.fileExists(atPath: root + path)
    }

    @Test("The previous provider's cluster is replaced only with consent, and its data is kept")
    func consent() throws {
        let leftovers = ProviderLeftovers(root: root)
        let before = try FileManager.default.subpathsOfDirectory(atPath: root)
        #expect(throws: CommandFailure.self) { try leftovers.remove(replacesK3s: true) }
        #expect(try FileManager.default.subpathsOfDirectory(atPath: root) == before)

        try write("/oem/edgevpn-replace-cluster")
        _ = try leftovers.remove(replacesK3s: true)
        #expect(
            [unit, override, token, "/oem/vpn_dns.yaml", "/etc/systemd/resolved.conf"].filter(
                exists) == [])
        #expect(
            exists("/var/lib/rancher/k3s/server.provider-kairos/token")
                && exists(override + ".provider-kairos"))
        try write(token)
        #expect(try leftovers.remove(replacesK3s: true) == [] && exists(token))
    }

    @Test("A cluster that is to be adopted keeps its data, and loses the previous provider's flags")
    func adoption() throws {
        try write("/oem/edgevpn-replace-cluster")
        try write("/oem/edgevpn-adopt-cluster")
        _ = try ProviderLeftovers(root: root).remove(replacesK3s: true)
        #expect([unit, override, token].filter(exists) == [token])
    }

    @Test("K3s is left alone if the mesh runs no cluster")
    func meshOnly() throws {
        _ = try ProviderLeftovers(root: root).remove(replacesK3s: false)
        #expect([unit, override, token].filter(exists) == [override, token])
    }

    @Test("The cloud-config from pairing keeps the medium's disk and mesh settings")
    func pairing() throws {
        let text = try KairosPairing.cloudConfig(
            existing: "install: {device: /dev/sdb}\np2p: {role: worker, network_token: ''}",
            token: "T", options: "peer: [a:1, b:2]\n")
        let config = JSONValue(try #require(try readYAMLDocuments(text, file: "result").first))
        let expected: JSONValue = [
            "install": ["device": "/dev/sdb", "nousers": true],
            "p2p": [
                "network_token": "T", "role": "worker", "vpn": ["env": ["EDGEVPN_PEER": "a:1,b:2"]],
            ],
        ]
        #expect(config == expected && text.hasPrefix("#cloud-config\n"))
    }
}
