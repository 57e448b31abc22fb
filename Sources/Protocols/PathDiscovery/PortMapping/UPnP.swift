import MeshBase
import NetAddress

/// The messages of an Internet Gateway Device (UPnP Device Architecture 1.1; WANIPConnection:1 and
/// :2).
///
/// 1. The response to an M-SEARCH datagram contains the URL of the device description.
/// 2. The XML description contains a service's control URL.
/// 3. AddPortMapping, GetExternalIPAddress, GetSpecificPortMappingEntry and DeletePortMapping are
///    SOAP calls to that URL.
///
/// Parsing is minimal: it extracts a few elements, wherever they appear.
enum UPnP {
    static let searchPort: UInt16 = 1_900
    static let group = IPAddress.v4(0xEFFF_FFFA)
    static let serviceTypes = [
        "urn:schemas-upnp-org:service:WANIPConnection:2",
        "urn:schemas-upnp-org:service:WANIPConnection:1",
        "urn:schemas-upnp-org:service:WANPPPConnection:1",
    ]
    /// Larger than any real description. The rest is not read.
    static let textLimit = 65_536
    /// A DSL router has a service for each of up to eight virtual circuits.
    private static let controlLimit: Int = 8

    static func search(_ target: String) -> [UInt8] {
        Array(
            """
            M-SEARCH * HTTP/1.1\r
            HOST: 239.255.255.250:1900\r
            MAN: "ssdp:discover"\r
            MX: 1\r
            ST: \(target)\r
            \r

            """.utf8)
    }

    /// An HTTP URL with an IPv4 address as its host. Hostnames are not supported.
    struct URL: Hashable {
        var address: SocketAddress
        var path: String

        init?(_ url: String) {
            guard url.lowercased().hasPrefix("http://") else { return nil }
            let rest = url.dropFirst(7)
            let host = rest.prefix { $0 != "/" }
            let parts = host.split(separator: ":", omittingEmptySubsequences: false)
            guard parts.count <= 2, let ip = IPAddress(String(parts[0])), ip.isIPv4,
                case let port? = parts.count == 2 ? UInt16(String(parts[1])) : 80, port != 0
            else { return nil }
            address = SocketAddress(ip: ip, port: port)
            path = rest.count > host.count ? String(rest.dropFirst(host.count)) : "/"
            guard path.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F }) else { return nil }
        }

        init(address: SocketAddress, path: String) {
            self.address = address
            self.path = path
        }
    }

    /// Returns the description URL from a search response.
    static func location(_ datagram: [UInt8]) -> URL? {
        guard datagram.count <= 2_048 else { return nil }
        let lines = String(decoding: datagram, as: UTF8.self).split(whereSeparator: \.isNewline)
        guard let first = lines.first, first.hasPrefix("HTTP/1."), first.contains(" 200") else {
            return nil
        }
        for line in lines.dropFirst() where line.lowercased().hasPrefix("location:") {
            return URL(String(line.dropFirst(9).trimmed))
        }
        return nil
    }

    static func get(_ url: URL) -> [UInt8] {
        Array(
            """
            GET \(url.path) HTTP/1.1\r
            Host: \(url.address)\r
            Connection: close\r
            \r

            """.utf8)
    }

    /// A port mapping service and its control URL.
    struct Control {
        let service: String
        let url: URL

        func request(_ action: String, _ arguments: [(String, String)] = []) -> UPnPClient.Request {
            let bytes = call(action, arguments, service: service, at: url)
            return UPnPClient.Request(bytes: bytes, server: url.address)
        }
    }

    /// Returns the port mapping services of a description, preferred first.
    static func controls(in body: String, from url: URL) -> [Control] {
        var controls: [Control] = []
        for service in serviceTypes {
            for block in elements("service", in: body) where block.contains(service) {
                guard let path = elements("controlURL", in: block).first.map({ String($0.trimmed) })
                else { continue }
                if let there = URL(path) {
                    // Never follow a control URL to another host.
                    guard there.address.ip == url.address.ip else { continue }
                    controls.append(Control(service: service, url: there))
                    continue
                }
                guard !path.isEmpty, !path.contains("://") else { continue }
                let absolute = path.hasPrefix("/") ? path : "/" + path
                guard absolute.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F }) else { continue }
                controls.append(
                    Control(service: service, url: URL(address: url.address, path: absolute)))
            }
        }
        return Array(controls.prefix(controlLimit))
    }

    static func call(
        _ action: String, _ arguments: [(String, String)], service: String, at url: URL
    ) -> [UInt8] {
        let values = arguments.map { "<\($0.0)>\($0.1)</\($0.0)>" }.joined()
        let body =
            "<?xml version=\"1.0\"?>"
            + "<s:Envelope xmlns:s=\"http://schemas.xmlsoap.org/soap/envelope/\""
            + " s:encodingStyle=\"http://schemas.xmlsoap.org/soap/encoding/\"><s:Body>"
            + "<u:\(action) xmlns:u=\"\(service)\">\(values)</u:\(action)></s:Body></s:Envelope>"
        let head = """
            POST \(url.path) HTTP/1.1\r
            Host: \(url.address)\r
            Content-Type: text/xml; charset="utf-8"\r
            SOAPAction: "\(service)#\(action)"\r
            Content-Length: \(body.utf8.count)\r
            Connection: close\r
            \r

            """
        return Array(head.utf8) + Array(body.utf8)
    }

    static func add(
        _ port: UInt16, to client: IPAddress, internalPort: UInt16, lease: UInt32
    ) -> [(String, String)] {
        entry(port) + [
            ("NewInternalPort", "\(internalPort)"), ("NewInternalClient", "\(client)"),
            ("NewEnabled", "1"), ("NewPortMappingDescription", "edgevpn"),
            ("NewLeaseDuration", "\(lease)"),
        ]
    }

    /// Returns the arguments that identify one mapping.
    static func entry(_ port: UInt16) -> [(String, String)] {
        [("NewRemoteHost", ""), ("NewExternalPort", "\(port)"), ("NewProtocol", "UDP")]
    }

    /// Whether a gateway's response shows that the mapping points to `client`.
    static func names(_ client: IPAddress, in reply: (status: Int, body: String)) -> Bool {
        reply.status == 200
            && elements("NewInternalClient", in: reply.body).first.map { String($0.trimmed) }
                == "\(client)"
    }

    /// Parses an HTTP response into its status and dechunked body.
    static func answer(_ bytes: [UInt8]) -> (status: Int, body: String)? {
        let end: [UInt8] = [13, 10, 13, 10]
        guard let split = bytes.indices.first(where: { bytes[$0...].starts(with: end) }) else {
            return nil
        }
        let head = String(decoding: bytes[..<split], as: UTF8.self).split(
            whereSeparator: \.isNewline)
        let words = head.first?.split(separator: " ") ?? []
        guard words.count >= 2, words[0].hasPrefix("HTTP/1."), let status = Int(words[1]) else {
            return nil
        }
        var body = Array(bytes[(split + 4)...])
        if head.contains(where: {
            $0.lowercased().hasPrefix("transfer-encoding:") && $0.lowercased().contains("chunked")
        }) {
            body = dechunked(body)
        }
        return (status, String(decoding: body, as: UTF8.self))
    }

    /// Decodes a chunked body (RFC 9112 section 7.1), tolerating truncation.
    private static func dechunked(_ body: [UInt8]) -> [UInt8] {
        var result: [UInt8] = []
        var rest = body[...]
        while let newline = rest.firstIndex(of: 10) {
            let digits = rest[..<newline].prefix { $0 != 13 && $0 != UInt8(ascii: ";") }
            guard let count = Int(String(decoding: digits, as: UTF8.self), radix: 16), count > 0,
                count <= textLimit
            else { break }
            let chunk = rest[(newline + 1)...]
            result += chunk.prefix(count)
            rest = chunk.dropFirst(count + 2)
        }
        return result
    }

    /// Returns the contents of all elements with this name. Namespaces are not supported.
    static func elements(_ name: String, in text: String) -> [String] {
        var result: [String] = []
        var rest = Array(text.utf8)[...]
        while let opening = rest.firstRange(of: "<\(name)>".utf8),
            let closing = rest[opening.upperBound...].firstRange(of: "</\(name)>".utf8)
        {
            let content = rest[opening.upperBound..<closing.lowerBound]
            result.append(String(decoding: content, as: UTF8.self))
            rest = rest[closing.upperBound...]
        }
        return result
    }
}
