import JSONCoding
import ClusterHost
import ClusterModel
import Glibc
import MeshBase
import NetAddress
import Prerequisites
import Synchronization
import Testing

/// Runs fake_api.py, which describes the files that control it.
final class FakeAPI {
    private static let peerCount: Atomic<Int> = Atomic(0)

    /// The address of etcd's peer port.
    let address: IPAddress
    private let directory: String
    private var pem: (authority: String, certificate: String, key: String) = ("", "", "")
    private var input: UnsafeMutablePointer<FILE>?
    private var port: String = ""

    init(in directory: String, servesMembers: Bool = false) {
        self.directory = directory
        let number = Self.peerCount.add(servesMembers ? 1 : 0, ordering: .relaxed).newValue
        address = testAddress(210 + number % 40)
        #expect(throws: Never.self) { try self.createCertificates() }
        writeCredentials(in: directory + "/api", "ca.crt", "tls")
        let script = projectPath("Tests/Support/FakeAPI/fake_api.py")
        let peer = servesMembers ? "\(address)" : ""
        input = popen("exec /usr/bin/python3 -IS '\(script)' '\(directory)' \(peer)", "we")
        let isListening = eventually {
            port = run(["/bin/cat", directory + "/port"]).output
            return UInt16(port) != nil
        }
        #expect(isListening)
    }

    deinit { if let input { pclose(input) } }

    /// One line for each request so far.
    var requests: String { run(["/bin/cat", directory + "/requests"]).output }

    /// Uses each way in which a kubeconfig can refer to a credential.
    func writeKubeconfig(_ path: String, host: String = "localhost", trusting other: FakeAPI? = nil)
    {
        put(
            path,
            """
            current-context: b
            contexts:
            - {name: a, context: {cluster: missing, user: missing}}
            - {name: b, context: {cluster: c, user: u}}
            clusters:
            - name: c
              cluster:
                server: https://\(host):\(port)
                certificate-authority-data: \(Array((other ?? self).pem.authority.utf8).base64)
            users:
            - name: u
              user:
                client-certificate: \(directory)/api/tls.crt
                client-key-data: \(Array(pem.key.utf8).base64)

            """)
    }

    func writeCredentials(in directory: String, _ authority: String, _ pair: String) {
        put("\(directory)/\(authority)", pem.authority)
        put("\(directory)/\(pair).crt", pem.certificate)
        put("\(directory)/\(pair).key", pem.key)
    }

    /// Sets etcd's voters.
    func list(members: [(name: String, address: IPAddress)]) {
        let objects: [JSONValue] = members.enumerated().map { index, member in
            [
                "id": .number(.init(UInt64.max - UInt64(index))), "name": .string(member.name),
                "peerURLs": [.string(EtcdPlan.peerURL(member.address))],
            ]
        }
        put(directory + "/members", JSONValue.array(objects).text)
    }

    private func createCertificates() throws {
        let (authority, key) = (try CertificateAuthority(name: "fake"), try HostKey())
        let identity = HostIdentity(
            name: "api", node: testNode(1), ipv4: address, ipv6: .v6(0, 1), dnsName: "localhost")
        let request = try #require(SigningRequest(der: try key.request(for: identity)))
        let certificate = try authority.issue(for: identity, request: request, role: .server)
        pem = (certificatePEM(authority.der), certificatePEM(certificate), try key.pem)
    }

    private func put(_ path: String, _ text: String) {
        #expect(throws: Never.self) { try updateFile(path, Array(text.utf8)) }
    }
}
