import FoundationEssentials
import HostNetwork
import MeshNode
import Storage

/// The `protection` file: what keeps the mesh's traffic in before the node has started, as JSON.
package struct ProtectionRecord: Codable, Hashable, Sendable {
    package let interface: String
    package let protection: HostProtection
    package let claims: SubnetClaims
    /// The options that the access policy sets for this machine.
    package let policy: [String: [String]]
    /// For a boot at which the options cannot be read.
    package let hasKillSwitch: Bool

    private static let name: String = StateFile.protection.rawValue
    private static let kind: FileKind = FileKind(tag: "EVpr", version: 1)
    /// In bytes; 1,024 subnets with several routers each need less than half of it.
    private static let limit: Int = 1 << 20

    static func file(in directory: StateDirectory) -> AtomicFile {
        AtomicFile(name: name, kind: kind, limit: limit, in: directory)
    }

    /// Reads the file without locking its directory. Returns `nil` if it is missing or unreadable.
    package static func load(
        inDirectory path: String, fileSystem: any FileSystem = LinuxFileSystem()
    ) -> ProtectionRecord? {
        guard
            let stored = try? AtomicFile.load(
                "\(path)/\(name)", kind: kind, limit: limit, fileSystem)
        else { return nil }
        return try? JSONDecoder().decode(Self.self, from: Data(stored.payload))
    }

    var encoded: [UInt8] { (try? JSONEncoder().encode(self)).map { Array($0) } ?? [] }
}
