import NetAddress

/// The members that etcd starts with. A join grant supplies them, and root writes them to a file.
package struct InitialCluster: Hashable, Sendable {
    private struct Member: Hashable, Sendable {
        /// Empty for a member that has not started.
        let name: String
        let host: String
        let port: UInt16
    }

    private var members: [Member] = []

    /// In bytes. A member that a node added needs about 100.
    private static let textLimit = 4_096

    /// A cluster of one member.
    package init(name: String, address: IPAddress) {
        members = [Member(name: name, host: "\(address)", port: UInt16(EtcdPlan.peerPort))]
    }

    /// Parses `NAME=https://HOST:PORT` pairs that are separated by commas.
    package init?(parsing text: String) {
        let isPlain = text.unicodeScalars.allSatisfy {
            $0.isASCII
                && ($0.properties.isAlphabetic || "0123456789-_.=:/,".unicodeScalars.contains($0))
        }
        guard isPlain, text.utf8.count <= Self.textLimit else { return nil }
        for pair in text.split(separator: ",", omittingEmptySubsequences: false) {
            let fields = pair.split(omittingEmptySubsequences: false) { "=:/".contains($0) }
            guard fields.count == 6, !fields[4].isEmpty, let port = UInt16(fields[5]) else {
                return nil
            }
            members.append(Member(name: String(fields[0]), host: String(fields[4]), port: port))
        }
        guard self.text == text else { return nil }
    }

    /// The value of etcd's `initial-cluster`.
    package var text: String {
        members.map { "\($0.name)=https://\($0.host):\($0.port)" }.joined(separator: ",")
    }
}
