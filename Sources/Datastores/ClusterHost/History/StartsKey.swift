import ClusterModel
import Cryptography
import LinuxIO
import MeshBase
import NetAddress

/// The key in etcd that lists the datastores' starts, as `ID@REVISION` with a hexadecimal ID. The last
/// word has no revision, because that is the key's own.
struct StartsKey {
    private static let name: String = "/edgevpn-swift/starts"

    let starts: [LocalHistory.Start]
    /// etcd's revision at the time of the read.
    let revision: UInt64
    private let modifiedAt: UInt64

    init(in etcd: LocalEtcd, at address: IPAddress) throws(HostFailure) {
        let entry = try etcd.client.entry(Self.name, at: address)
        starts = entry.value.map { Self.starts(in: "\($0)@\(entry.modifiedAt)") } ?? []
        (revision, modifiedAt) = (entry.revision, entry.modifiedAt)
    }

    /// - Returns: `false` if another server has added its start since the read.
    func addStart(in etcd: LocalEtcd, at address: IPAddress) throws(HostFailure) -> Bool {
        let earlier = Self.text(of: starts.suffix(LocalHistory.startLimit - 1))
        let id = String(SystemRandom.bytes32().prefix64, radix: 16)
        return try etcd.client.put(
            Self.name, "\(earlier) \(id)", ifModifiedAt: modifiedAt, at: address)
    }

    static func text(of starts: [LocalHistory.Start]) -> String {
        starts.map { "\(String($0.id, radix: 16))@\($0.revision)" }.joined(separator: " ")
    }

    static func starts(in text: some StringProtocol) -> [LocalHistory.Start] {
        text.split(separator: " ").suffix(LocalHistory.startLimit).compactMap { word in
            let parts = word.split(separator: "@")
            guard parts.count == 2, let id = UInt64(parts[0], radix: 16),
                let revision = UInt64(parts[1])
            else { return nil }
            return LocalHistory.Start(id: id, revision: revision)
        }
    }
}
