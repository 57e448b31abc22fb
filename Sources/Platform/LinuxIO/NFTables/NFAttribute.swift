import CNetlink

/// An encoded netlink attribute of <linux/netfilter/nf_tables.h>. Numbers are in network order.
struct NFAttribute {
    /// One of the header's enumerations.
    typealias Constant = RawRepresentable<UInt32>

    let bytes: [UInt8]

    init(_ type: some Constant, bytes value: [UInt8]) {
        bytes = NetlinkAttributes.encode(UInt16(type.rawValue), value)
    }

    init(_ type: some Constant, _ number: UInt32) {
        self.init(type, bytes: number.bigEndian.memoryBytes)
    }

    init(_ type: some Constant, _ constant: some Constant) { self.init(type, constant.rawValue) }

    init(_ type: some Constant, text: String) { self.init(type, bytes: Array(text.utf8) + [0]) }

    init(_ type: some Constant, nested children: [NFAttribute]) {
        bytes = NetlinkAttributes.encode(
            UInt16(type.rawValue) | UInt16(NLA_F_NESTED), children.flatMap(\.bytes))
    }

    /// An operand, as it would appear in a register.
    init(_ type: some Constant, data: [UInt8]) {
        self.init(type, nested: [NFAttribute(NFTA_DATA_VALUE, bytes: data)])
    }

    /// User data, which only `nft` interprets. Its first field is a rule's comment, or the byte order
    /// of a set's keys.
    init(_ type: some Constant, firstUserField value: [UInt8]) {
        self.init(type, bytes: [0, UInt8(value.count)] + value)
    }
}

/// A message that nf_tables has sent.
struct NFMessage {
    /// An `nfgenmsg`, followed by attributes.
    let payload: ArraySlice<UInt8>

    var family: NFTable.Family? { payload.first.flatMap(NFTable.Family.init(rawValue:)) }

    func number(_ type: some NFAttribute.Constant) -> UInt32? {
        value(type)?.hostOrderInteger(at: 0, UInt32.self)?.bigEndian
    }

    func text(_ type: some NFAttribute.Constant, offset: Int = 0) -> String? {
        value(type).map { String(decoding: $0.dropFirst(offset).prefix { $0 != 0 }, as: UTF8.self) }
    }

    private func value(_ type: some NFAttribute.Constant) -> ArraySlice<UInt8>? {
        NetlinkAttributes(payload.dropFirst(MemoryLayout<nfgenmsg>.size)).first {
            $0.type == type.rawValue
        }?.value
    }
}

extension NetlinkRequest {
    /// - Parameter family: `nil` for all families.
    init(
        _ message: nf_tables_msg_types, flags: Int32, _ family: NFTable.Family?,
        _ attributes: [NFAttribute]
    ) {
        self.init(
            type: UInt16(NFNL_SUBSYS_NFTABLES) << 8 | UInt16(message.rawValue), flags: flags,
            payload: [family?.rawValue ?? 0, 0, 0, 0] + attributes.flatMap(\.bytes))
    }
}

extension FixedWidthInteger {
    var memoryBytes: [UInt8] { withUnsafeBytes(of: self) { Array($0) } }
}
