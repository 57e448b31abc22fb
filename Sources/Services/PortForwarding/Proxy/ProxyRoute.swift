import DNS
import NetAddress
import Proxy

extension NameTable {
    /// Resolves a proxy target to a peer's addresses, IPv6 first.
    ///
    /// The target must be a name in the mesh's zone, a bare hostname or a mesh address. Other names
    /// are never resolved upstream.
    func route(to target: ProxyTarget) -> Result<[SocketAddress], ProxyOutcome> {
        switch target.host {
        case .address(let address):
            guard isInMesh(address) else { return .failure(.outside) }
            return .success([SocketAddress(ip: address, port: target.port)])
        case .name(let text):
            guard let name = DNSName(text), !name.isRoot else { return .failure(.unknownName) }
            let full = name.labels.count == 1 ? name.appending(zone) : name
            guard let full, full.isWithin(zone) else { return .failure(.outside) }
            let found = [RecordType.aaaa, .a].flatMap { addresses(of: full, $0) }
            return found.isEmpty
                ? .failure(.unknownName)
                : .success(found.map { SocketAddress(ip: $0, port: target.port) })
        }
    }

    /// An address is in the mesh if the mesh is authoritative for its reverse name.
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
