import MeshBase

/// What a machine that keeps backups publishes about them.
///
///     size   field
///     1      layout version, 1
///     1      ``State``
///     8      when its newest backup was created, in seconds since 1970; 0 if it has none
///     1 + n  the series of that backup; absent in 0.4.0, like the next field
///     1      how many damaged copies it has
///     n      fields of later releases
package struct BackupReport: Hashable, Sendable {
    package enum State: UInt8, Hashable, Sendable {
        /// The machine no longer keeps backups.
        case off = 0
        case working = 1
        /// The servers deny its requests.
        case denied = 2
        case failing = 3
        /// 0.4.0 reads this as `failing`.
        case diskFull = 4
    }

    /// In the ledger bucket `cluster`.
    package static let key: String = "backups"

    package var state: State
    package var newest: UInt64?
    package var series: String?
    package var damagedCopies: Int = 0

    package init(
        _ state: State, newest: UInt64? = nil, series: String? = nil, damagedCopies: Int = 0
    ) {
        self.state = state
        self.newest = newest
        self.series = series
        self.damagedCopies = damagedCopies
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(UInt8(1))
        writer.write(state.rawValue)
        writer.write(newest ?? 0)
        writer.write(shortText: series ?? "")
        writer.write(UInt8(clamping: damagedCopies))
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() >= 1 else { throw .field("version") }
        state = State(rawValue: try reader.readByte()) ?? .failing
        let time = try reader.readUInt64()
        newest = time == 0 ? nil : time
        guard reader.remaining > 0 else { return }
        let text = try reader.readShortText()
        series = text.isEmpty ? nil : text
        damagedCopies = Int(try reader.readByte())
    }
}
