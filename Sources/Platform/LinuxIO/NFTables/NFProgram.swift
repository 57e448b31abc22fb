import CNetlink
import Glibc
import NetAddress

/// A rule, compiled to the expressions of the kernel's virtual machine. They all use one register.
struct NFProgram {
    private(set) var expressions: [NFAttribute] = []
    /// Their IDs count up from `firstSetID`.
    private(set) var sets: [NFSet] = []

    private let family: IPFamily
    private let firstSetID: Int

    // From <linux/netfilter.h> and <linux/netfilter/nf_conntrack_common.h>.
    static let accept: UInt32 = 1
    private static let drop: UInt32 = 0
    private static let newState: UInt32 = 0b1000
    private static let establishedAndRelatedStates: UInt32 = 0b0110
    private static let destinationNATStatus: UInt32 = 1 << 5
    private static let replyDirection: UInt8 = 1

    init(_ rule: NFRule, in table: NFTable.Family, firstSetID: Int) {
        (family, self.firstSetID) = (rule.family, firstSetID)
        if table == .inet {
            load(NFT_META_NFPROTO)
            compare([NFTable.Family(family).rawValue])
        }
        for statement in rule.statements { compile(statement) }
    }

    // MARK: - Statements

    private mutating func compile(_ statement: NFRule.Statement) {
        switch statement {
        case .interface(let side, let names, let isNegated):
            load(side == .source ? NFT_META_IIFNAME : NFT_META_OIFNAME)
            let padding = [UInt8](repeating: 0, count: Int(IF_NAMESIZE))
            let keys = names.sorted().map {
                Array((Array($0.utf8) + padding).prefix(padding.count))
            }
            match(.interfaceName, keys, isNegated: isNegated)
        case .address(let side, let networks, let isNegated):
            loadAddress(side)
            guard networks.count == 1, let network = networks.first else {
                return lookUp(NFSet(networks, family), isNegated: isNegated)
            }
            mask(network.netmask)
            compare(network.address.bytes, isNegated: isNegated)
        case .localAddress(let side, let isNegated):
            emit(
                "fib", .init(NFTA_FIB_DREG, NFT_REG_1),
                .init(NFTA_FIB_RESULT, NFT_FIB_RESULT_ADDRTYPE),
                .init(NFTA_FIB_FLAGS, side == .source ? NFTA_FIB_F_SADDR : NFTA_FIB_F_DADDR))
            compare(UInt32(RTN_LOCAL).memoryBytes, isNegated: isNegated)
        case .port(let transport, let side, let ports):
            loadHeader(of: transport.rawValue, offset: side == .source ? 0 : 2, count: 2)
            match(.port, ports.sorted().map(\.bigEndian.memoryBytes))
        case .neighborDiscovery:
            // Solicitations and advertisements (RFC 4861 sections 4.3 and 4.4).
            loadHeader(of: UInt8(IPPROTO_ICMPV6), offset: 0, count: 1)
            match(.icmpv6Type, [[135], [136]])
        case .notUDP:
            load(NFT_META_L4PROTO)
            compare([NFRule.Transport.udp.rawValue], isNegated: true)
        case .otherUDPPort(let port):
            loadHeader(of: NFRule.Transport.udp.rawValue, offset: 2, count: 2)
            compare(port.bigEndian.memoryBytes, isNegated: true)
        case .udpText(let offset, let text):
            loadHeader(of: NFRule.Transport.udp.rawValue, offset: offset, count: UInt32(text.count))
            let caseBit: UInt8 = 0x20
            let letters = UInt8(ascii: "a")...UInt8(ascii: "z")
            let kept: [UInt8] = text.map { letters.contains($0 | caseBit) ? ~caseBit : .max }
            mask(kept)
            compare(zip(text, kept).map { $0 & $1 })
        case .connection(.new): testBits(Self.newState, of: NFT_CT_STATE)
        case .connection(.establishedOrRelated):
            testBits(Self.establishedAndRelatedStates, of: NFT_CT_STATE)
        case .connection(.destinationTranslated):
            testBits(Self.destinationNATStatus, of: NFT_CT_STATUS)
        case .connection(.reply):
            load(NFT_CT_DIRECTION)
            compare([Self.replyDirection])
        case .mark(let mark, let bits):
            load(NFT_META_MARK)
            mask(bits.memoryBytes)
            compare(mark.memoryBytes)
        case .connectionMark(let mark):
            load(NFT_CT_MARK)
            compare(mark.memoryBytes)
        case .accept: verdict(Self.accept)
        case .drop: verdict(Self.drop)
        case .masquerade: emit("masq")
        case .translate(let side, let network): translate(side, to: network)
        case .clampMSS: clampMSS()
        case .setMark(let mark):
            load(constant: mark.memoryBytes)
            storeMark()
        case .restoreMark:
            load(NFT_CT_MARK)
            storeMark()
        case .saveMark:
            load(NFT_META_MARK)
            emit("ct", .init(NFTA_CT_KEY, NFT_CT_MARK), .init(NFTA_CT_SREG, NFT_REG_1))
        }
    }

    /// Computes the address, because the kernel can map a prefix only since Linux 5.8.
    private mutating func translate(_ side: NFRule.Side, to network: IPPrefix) {
        if network.length == network.address.bitWidth {
            load(constant: network.address.bytes)
        } else {
            loadAddress(side)
            mask(network.netmask.map { ~$0 }, flipping: network.address.bytes)
        }
        emit(
            "nat", .init(NFTA_NAT_TYPE, side == .source ? NFT_NAT_SNAT : NFT_NAT_DNAT),
            .init(NFTA_NAT_FAMILY, UInt32(NFTable.Family(family).rawValue)),
            .init(NFTA_NAT_REG_ADDR_MIN, NFT_REG_1))
    }

    /// The flags and the option are those of RFC 9293 sections 3.1 and 3.2.
    private mutating func clampMSS() {
        let (syn, rst, optionKind): (UInt8, UInt8, UInt8) = (0x02, 0x04, 2)
        loadHeader(of: NFRule.Transport.tcp.rawValue, offset: 13, count: 1)
        mask([syn | rst])
        compare([syn])
        emit("rt", .init(NFTA_RT_KEY, NFT_RT_TCPMSS), .init(NFTA_RT_DREG, NFT_REG_1))
        emit(
            "byteorder", .init(NFTA_BYTEORDER_SREG, NFT_REG_1),
            .init(NFTA_BYTEORDER_DREG, NFT_REG_1),
            .init(NFTA_BYTEORDER_OP, NFT_BYTEORDER_HTON), .init(NFTA_BYTEORDER_LEN, 2),
            .init(NFTA_BYTEORDER_SIZE, 2))
        emit(
            "exthdr", .init(NFTA_EXTHDR_SREG, NFT_REG_1),
            .init(NFTA_EXTHDR_OP, NFT_EXTHDR_OP_TCPOPT),
            .init(NFTA_EXTHDR_TYPE, bytes: [optionKind]), .init(NFTA_EXTHDR_OFFSET, 2),
            .init(NFTA_EXTHDR_LEN, 2))
    }

    private mutating func testBits(_ bits: UInt32, of key: nft_ct_keys) {
        load(key)
        mask(bits.memoryBytes)
        compare(UInt32.zero.memoryBytes, isNegated: true)
    }

    private mutating func match(_ type: NFSet.KeyType, _ keys: [[UInt8]], isNegated: Bool = false) {
        guard keys.count == 1, let key = keys.first else {
            return lookUp(NFSet(type, keys), isNegated: isNegated)
        }
        compare(key, isNegated: isNegated)
    }

    private mutating func loadAddress(_ side: NFRule.Side) {
        let (source, count): (UInt32, UInt32) = family == .ipv4 ? (12, 4) : (8, 16)
        load(
            NFT_PAYLOAD_NETWORK_HEADER, offset: side == .source ? source : source + count,
            count: count)
    }

    private mutating func loadHeader(of ipProtocol: UInt8, offset: UInt32, count: UInt32) {
        load(NFT_META_L4PROTO)
        compare([ipProtocol])
        load(NFT_PAYLOAD_TRANSPORT_HEADER, offset: offset, count: count)
    }

    // MARK: - Expressions

    private mutating func load(_ key: nft_meta_keys) {
        emit("meta", .init(NFTA_META_KEY, key), .init(NFTA_META_DREG, NFT_REG_1))
    }

    private mutating func load(_ key: nft_ct_keys) {
        emit("ct", .init(NFTA_CT_KEY, key), .init(NFTA_CT_DREG, NFT_REG_1))
    }

    private mutating func load(_ header: nft_payload_bases, offset: UInt32, count: UInt32) {
        emit(
            "payload", .init(NFTA_PAYLOAD_DREG, NFT_REG_1), .init(NFTA_PAYLOAD_BASE, header),
            .init(NFTA_PAYLOAD_OFFSET, offset), .init(NFTA_PAYLOAD_LEN, count))
    }

    private mutating func load(constant: [UInt8]) {
        emit(
            "immediate", .init(NFTA_IMMEDIATE_DREG, NFT_REG_1),
            .init(NFTA_IMMEDIATE_DATA, data: constant))
    }

    private mutating func storeMark() {
        emit("meta", .init(NFTA_META_KEY, NFT_META_MARK), .init(NFTA_META_SREG, NFT_REG_1))
    }

    private mutating func mask(_ kept: [UInt8], flipping flipped: [UInt8]? = nil) {
        guard flipped != nil || kept.contains(where: { $0 != .max }) else { return }
        emit(
            "bitwise", .init(NFTA_BITWISE_SREG, NFT_REG_1), .init(NFTA_BITWISE_DREG, NFT_REG_1),
            .init(NFTA_BITWISE_LEN, UInt32(kept.count)), .init(NFTA_BITWISE_MASK, data: kept),
            .init(NFTA_BITWISE_XOR, data: flipped ?? kept.map { _ in 0 }))
    }

    private mutating func compare(_ value: [UInt8], isNegated: Bool = false) {
        emit(
            "cmp", .init(NFTA_CMP_SREG, NFT_REG_1),
            .init(NFTA_CMP_OP, isNegated ? NFT_CMP_NEQ : NFT_CMP_EQ),
            .init(NFTA_CMP_DATA, data: value))
    }

    private mutating func lookUp(_ set: NFSet, isNegated: Bool) {
        emit(
            "lookup", .init(NFTA_LOOKUP_SREG, NFT_REG_1), .init(NFTA_LOOKUP_SET, text: NFSet.name),
            .init(NFTA_LOOKUP_SET_ID, UInt32(firstSetID + sets.count)),
            .init(NFTA_LOOKUP_FLAGS, isNegated ? NFT_LOOKUP_F_INV.rawValue : 0))
        sets.append(set)
    }

    private mutating func verdict(_ code: UInt32) {
        let verdict = NFAttribute(NFTA_DATA_VERDICT, nested: [.init(NFTA_VERDICT_CODE, code)])
        emit(
            "immediate", .init(NFTA_IMMEDIATE_DREG, NFT_REG_VERDICT),
            .init(NFTA_IMMEDIATE_DATA, nested: [verdict]))
    }

    private mutating func emit(_ name: String, _ attributes: NFAttribute...) {
        expressions.append(
            NFAttribute(
                NFTA_LIST_ELEM,
                nested: [
                    .init(NFTA_EXPR_NAME, text: name), .init(NFTA_EXPR_DATA, nested: attributes),
                ]))
    }
}
