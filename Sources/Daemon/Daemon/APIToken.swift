import Configuration
import Glibc
import LinuxIO
import MeshBase
import NetAddress
import ProcessSupport
import Storage

/// The bearer token for a node's TCP API. It is generated once and stored as `api-token` in the
/// state directory, with mode 0600.
package enum APIToken {
    private static let fileName = "api-token"
    /// The file of a second token, which allows only GET requests.
    private static let readOnlyFileName = "api-token-read-only"
    /// 32 random bytes in hexadecimal digits.
    private static let length = 64

    /// Returns the node's token, and generates one if it is missing or damaged.
    package static func forNode(
        stateDirectory: String, isReadOnly: Bool
    ) throws(CommandFailure) -> String {
        let path = "\(stateDirectory)/\(isReadOnly ? readOnlyFileName : fileName)"
        if let known = read(path) { return known }
        let token = SystemRandom.bytes(length / 2).hex
        // A file that a crash truncated counts as damaged, and is regenerated.
        let descriptor = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        defer { if descriptor >= 0 { close(descriptor) } }
        let bytes = Array((token + "\n").utf8)
        guard descriptor >= 0, fchmod(descriptor, 0o600) == 0,
            Glibc.write(descriptor, bytes, bytes.count) == bytes.count, fsync(descriptor) == 0
        else {
            throw .operating(
                "\(path) cannot be written: \(String(cString: strerror(errno)))",
                fix: "free some disk space, or use --api unix:PATH")
        }
        return token
    }

    /// Returns the token that a command sends to `address`; `nil` for a unix socket or if none is
    /// found.
    package static func forClient(of address: APIAddress) throws(CommandFailure) -> String? {
        guard case .tcp = address else { return nil }
        let environment = ProcessInput.current.environment
        if let token = environment["EDGEVPN_API_TOKEN"], !token.isEmpty { return token }
        if let path = environment["EDGEVPN_API_TOKEN_FILE"], !path.isEmpty {
            guard let token = read(path) else {
                throw .usageError(
                    "EDGEVPN_API_TOKEN_FILE", "\(path) does not contain an API token",
                    fix: "specify the \(fileName) file in the node's state directory")
            }
            return token
        }
        guard let location = try? StateLocation.find(chosen: nil) else { return nil }
        return read("\(location.path)/\(fileName)")
    }

    private static func read(_ path: String) -> String? {
        guard let file = fopen(path, "re") else { return nil }
        defer { fclose(file) }
        var bytes = [UInt8](repeating: 0, count: length + 1)
        let count = fread(&bytes, 1, length, file)
        let isToken = bytes.prefix(count).allSatisfy { byte in
            (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte)
                || (UInt8(ascii: "a")...UInt8(ascii: "f")).contains(byte)
        }
        return count == length && isToken
            ? String(decoding: bytes.prefix(count), as: UTF8.self) : nil
    }
}
