import Cryptography
import MeshBase

/// What a new machine is given: the token, and options of `up` that are the same on every machine.
package struct PairingPackage: Hashable, Sendable, CustomStringConvertible, CustomReflectable {
    package struct Option: Hashable, Sendable {
        package var name: String
        package var values: [String]

        package init(name: String, values: [String]) {
            self.name = name
            self.values = values
        }
    }

    /// The token's text: a secret.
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
    /// With all that is around it, a piece fits the smallest MTU of IPv6.
    static let partCount = 1_024
    static let partLimit = 40

    /// `nil` when it is larger than any token and set of options.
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
        return stride(from: 0, to: writer.count, by: PairingPackage.partCount).map {
            Array(writer.bytes[$0..<min($0 + PairingPackage.partCount, writer.count)])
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
