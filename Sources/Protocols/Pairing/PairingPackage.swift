import Cryptography
import MeshBase

/// The data sent to a new machine: the token, and the `up` options that all machines share.
package struct PairingPackage: Hashable, Sendable, CustomStringConvertible, CustomReflectable {
    package struct Option: Hashable, Sendable {
        package var name: String
        package var values: [String]

        package init(name: String, values: [String]) {
            self.name = name
            self.values = values
        }
    }

    /// The token as text. This is a secret.
    package var token: [UInt8]
    package var options: [Option]

    package init(token: [UInt8], options: [Option]) {
        self.token = token
        self.options = options
    }

    package var description: String { "PairingPackage(redacted)" }
    package var customMirror: Mirror { Mirror(self, children: [:]) }

    /// Fits any token and as many bytes of options.
    static let limit = 40_000
    /// The size of a fragment in bytes. With all headers it fits the IPv6 minimum MTU.
    static let partSize = 1_024
    static let partLimit = 40

    /// Encodes the package as fragments. Returns `nil` if it exceeds the size limits.
    package func parts() -> [[UInt8]]? {
        guard token.count <= PairingPackage.limit, options.count <= 255 else { return nil }
        var writer = ByteWriter(capacity: 4_096)
        writer.write(long: token)
        writer.write(UInt8(options.count))
        for option in options {
            guard option.name.utf8.count <= 255, option.values.count <= 255,
                option.values.allSatisfy({ $0.utf8.count <= 4_096 })
            else { return nil }
            writer.write(shortText: option.name)
            writer.write(UInt8(option.values.count))
            for value in option.values { writer.write(long: Array(value.utf8)) }
        }
        guard writer.count <= PairingPackage.limit else { return nil }
        return stride(from: 0, to: writer.count, by: PairingPackage.partSize).map {
            Array(writer.bytes[$0..<min($0 + PairingPackage.partSize, writer.count)])
        }
    }

    package init(joining parts: [[UInt8]]) throws(DecodingFailure) {
        var reader = ByteReader(Array(parts.joined()))
        token = try reader.readLongBytes()
        options = []
        for _ in 0..<(try reader.readByte()) {
            var option = Option(name: try reader.readShortText(), values: [])
            for _ in 0..<(try reader.readByte()) {
                let value = try reader.readLongBytes(limit: 4_096)
                guard let text = String(validating: value, as: UTF8.self) else {
                    throw .field("value")
                }
                option.values.append(text)
            }
            options.append(option)
        }
    }
}
