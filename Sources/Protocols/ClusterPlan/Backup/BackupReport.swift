import MeshBase

/// What a machine that keeps backups publishes about them.
///
///     size   field
///     1      layout version, 1
///     1      ``State``
///     8      when its newest backup was created, in seconds since 1970; 0 if it has none
///     n      fields of later releases
package struct BackupReport: Hashable, Sendable {
    package enum State: UInt8, Hashable, Sendable {
        /// The machine no longer keeps backups.
        case off = 0
        case working = 1
        /// The servers deny its requests.
        case denied = 2
        case failing = 3
    }

    /// In the ledger bucket `cluster`.
    package static let key: String = "backups"

    package var state: State
    package var newest: UInt64?

    package init(_ state: State, newest: UInt64? = nil) {
        (self.state, self.newest) = (state, newest)
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(UInt8(1))
        writer.write(state.rawValue)
        writer.write(newest ?? 0)
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() >= 1 else { throw .field("version") }
        state = State(rawValue: try reader.readByte()) ?? .failing
        let time = try reader.readUInt64()
        newest = time == 0 ? nil : time
    }
}
