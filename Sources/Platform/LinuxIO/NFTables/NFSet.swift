import CNetlink
import NetAddress

/// The constant values that one condition of a rule compares with.
struct NFSet {
    /// The numbers by which `nft` knows how to print the keys. The kernel only stores them.
    enum KeyType: UInt32 {
        case ipv4Address = 7
        case ipv6Address = 8
        case port = 13
        case icmpv6Type = 29
        case interfaceName = 41
    }

    /// The kernel replaces the placeholder. A transaction refers to a new set by its ID.
    static let name: String = "__set%d"
    /// The list of a message is one attribute, whose length has 16 bits.
    private static let elementsPerMessage: Int = 256

    private let type: KeyType
    /// For intervals, the keys alternate between a start and the first value after the end.
    private let keys: [[UInt8]]

    private var hasIntervals: Bool { type == .ipv4Address || type == .ipv6Address }

    init(_ type: KeyType, _ keys: [[UInt8]]) { (self.type, self.keys) = (type, keys) }

    /// - Parameter networks: sorted and disjoint.
    init(_ networks: [IPPrefix], _ family: IPFamily) {
        var keys: [[UInt8]] = []
        for network in networks {
            if keys.last == network.address.bytes {
                keys.removeLast()
            } else {
                keys.append(network.address.bytes)
            }
            if let end = network.followingAddress { keys.append(end) }
        }
        self.init(family == .ipv4 ? .ipv4Address : .ipv6Address, keys)
    }

    func requests(id: UInt32, in table: NFTable.Name) -> [NetlinkRequest] {
        let elements = keys.enumerated().map { index, key in
            let end = NFAttribute(NFTA_SET_ELEM_FLAGS, NFT_SET_ELEM_INTERVAL_END)
            return NFAttribute(
                NFTA_LIST_ELEM,
                nested: [NFAttribute(NFTA_SET_ELEM_KEY, data: key)]
                    + (hasIntervals && index % 2 == 1 ? [end] : []))
        }
        let additions = stride(from: 0, to: elements.count, by: Self.elementsPerMessage).map {
            start in
            NetlinkRequest(
                NFT_MSG_NEWSETELEM, flags: NLM_F_CREATE, table.family,
                [
                    NFAttribute(NFTA_SET_ELEM_LIST_TABLE, text: table.table),
                    NFAttribute(NFTA_SET_ELEM_LIST_SET, text: Self.name),
                    NFAttribute(NFTA_SET_ELEM_LIST_SET_ID, id),
                    NFAttribute(
                        NFTA_SET_ELEM_LIST_ELEMENTS,
                        nested: Array(elements[start...].prefix(Self.elementsPerMessage))),
                ])
        }
        return [creation(id: id, in: table)] + additions
    }

    private func creation(id: UInt32, in table: NFTable.Name) -> NetlinkRequest {
        let (hostOrder, networkOrder): (UInt32, UInt32) = (1, 2)
        let order = type == .interfaceName ? hostOrder : networkOrder
        let flags = NFT_SET_ANONYMOUS.rawValue | NFT_SET_CONSTANT.rawValue
        var attributes = [
            NFAttribute(NFTA_SET_TABLE, text: table.table),
            NFAttribute(NFTA_SET_NAME, text: Self.name),
            NFAttribute(NFTA_SET_ID, id),
            NFAttribute(NFTA_SET_FLAGS, hasIntervals ? flags | NFT_SET_INTERVAL.rawValue : flags),
            NFAttribute(NFTA_SET_KEY_TYPE, type),
            NFAttribute(NFTA_SET_KEY_LEN, UInt32(keys.first?.count ?? 0)),
            NFAttribute(NFTA_SET_USERDATA, firstUserField: order.memoryBytes),
        ]
        if !hasIntervals {
            // With a known size, the kernel selects a faster hash table.
            attributes.append(
                NFAttribute(
                    NFTA_SET_DESC, nested: [NFAttribute(NFTA_SET_DESC_SIZE, UInt32(keys.count))]))
        }
        return NetlinkRequest(NFT_MSG_NEWSET, flags: NLM_F_CREATE, table.family, attributes)
    }
}

extension IPPrefix {
    var netmask: [UInt8] {
        let ones: IPAddress = address.isIPv4 ? .v4(.max) : .v6(.max, .max)
        return ones.masked(to: length).bytes
    }

    /// `nil` at the end of the address space.
    fileprivate var followingAddress: [UInt8]? {
        var bytes = zip(address.bytes, netmask).map { $0 | ~$1 }
        guard let carry = bytes.lastIndex(where: { $0 != .max }) else { return nil }
        for index in carry..<bytes.count { bytes[index] &+= 1 }
        return bytes
    }
}
