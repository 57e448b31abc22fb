import JSONCoding
import MeshBase
import NetAddress
import YAML

extension HTTPSServer {
    /// Reads the current context of a kubeconfig that K3s, k0s, kubeadm or a kubelet wrote. They all
    /// use client certificates.
    ///
    /// - Parameter address: replaces the file's server.
    init(kubeconfig path: String, address: SocketAddress?) throws(HostFailure) {
        let text = try readText(path)
        // The parser's message could quote a key.
        guard let file = (try? readYAMLDocuments(text, file: path))?.first.map(JSONValue.init)
        else {
            throw HostFailure("\(path) is not a kubeconfig")
        }
        func entry(_ kind: String, named name: JSONValue?) throws(HostFailure) -> JSONValue {
            guard case .array(let entries) = file[kind + "s"],
                let entry = entries.first(where: { $0["name"] == name })?[kind]
            else { throw HostFailure("\(path) has no current \(kind)") }
            return entry
        }
        func pem(_ key: String, in entry: JSONValue) throws(HostFailure) -> String {
            if let bytes = entry[key + "-data"]?.string.flatMap({ [UInt8](base64: $0) }) {
                return String(decoding: bytes, as: UTF8.self)
            }
            guard let name = entry[key]?.string else { throw HostFailure("\(path) has no \(key)") }
            return try readText(name.hasPrefix("/") ? name : "\(path.parentPath)/\(name)")
        }
        let context = try entry("context", named: file["current-context"])
        let cluster = try entry("cluster", named: context["cluster"])
        let user = try entry("user", named: context["user"])
        let url = cluster["server"]?.string ?? ""
        let host = String(url.trimmingPrefix("https://").prefix { $0 != "/" })
        let isLocal = address == nil && host.hasPrefix("localhost:")
        guard
            let address = address ?? SocketAddress(host.replacing("localhost:", with: "127.0.0.1:"))
        else {
            throw HostFailure("the server in \(path) must have the form https://IP-ADDRESS:PORT")
        }
        self.init(
            address: address,
            name: cluster["tls-server-name"]?.string ?? (isLocal ? "localhost" : nil),
            credentials: TLSCredentials(
                authority: try pem("certificate-authority", in: cluster),
                identity: (try pem("client-certificate", in: user), try pem("client-key", in: user))
            ))
    }
}
