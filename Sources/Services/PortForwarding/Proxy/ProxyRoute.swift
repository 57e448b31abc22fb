import DNS
import NetAddress
import Proxy

extension NameTable {
    /// Where a client of the proxy is led: the addresses of a member, IPv6 first.
    ///
    /// A name is one of the mesh's zone, or a host name in it; nobody outside is asked for others. An address
    /// is one of the mesh's.
    func route(to target: ProxyTarget) -> Result<[SocketAddress], ProxyRefusal> {
        switch target.host {
        case .address(let address):
            guard isInMesh(address) else {
                return .failure(ProxyRefusal(outcome: .outside))
            }
            return .success([SocketAddress(ip: address, port: target.port)])
        case .name(let text):
            guard let name = DNSName(text), !name.isRoot else {
                return .failure(ProxyRefusal(outcome: .unknownName))
            }
            let full = name.labels.count == 1 ? name.appending(zone) : name
            guard let full, full.isWithin(zone) else {
                return .failure(ProxyRefusal(outcome: .outside))
            }
            let found = [RecordType.aaaa, .a].flatMap { addresses(of: full, $0) }
            return found.isEmpty
                ? .failure(ProxyRefusal(outcome: .unknownName))
                : .success(found.map { SocketAddress(ip: $0, port: target.port) })
        }
    }

    /// The mesh answers for what its addresses are called.
    private func isInMesh(_ address: IPAddress) -> Bool {
        IPPrefix(address, length: address.bitWidth).flatMap(reverseName).map(owns) ?? false
    }

    private func addresses(of name: DNSName, _ type: RecordType) -> [IPAddress] {
        (answer(DNSQuestion(name, type))?.answers ?? []).compactMap { record in
            guard case .address(let address) = record.data else { return nil }
            return isInMesh(address) ? address : nil
        }
    }
}

/// Why a client is not led anywhere.
struct ProxyRefusal: Error {
    let outcome: ProxyOutcome
}
