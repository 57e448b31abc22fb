import CNetlink
import Glibc

/// Changes to nftables that the kernel applies at once, or not at all.
struct NFTransaction {
    private(set) var requests: [NetlinkRequest] = []
    private var nextSetID: Int = 1

    /// Creating the table first makes the deletion succeed if it does not exist.
    mutating func delete(_ name: NFTable.Name) {
        create(name)
        requests.append(
            NetlinkRequest(
                NFT_MSG_DELTABLE, flags: 0, name.family,
                [NFAttribute(NFTA_TABLE_NAME, text: name.table)]))
    }

    mutating func add(_ table: NFTable, comment: String) {
        create(table.name)
        for chain in table.chains {
            create(chain, in: table.name)
            for rule in chain.rules {
                append(rule, comment: comment, to: chain.name, in: table.name)
            }
        }
    }

    /// - Parameter operation: describes the transaction in an error.
    func commit(_ operation: String) throws(SystemCallError) {
        let code = send(committing: true)
        guard code == 0 else { throw SystemCallError(operation, code: code) }
    }

    /// Returns the error number that a commit would cause, or 0. The kernel validates a batch that
    /// has no end, and then discards it.
    func check() -> Int32 { send(committing: false) }

    private func send(committing: Bool) -> Int32 {
        guard var last = requests.last else { return 0 }
        // The kernel reports any error ahead of this acknowledgment.
        last.flags |= NLM_F_ACK
        let header: [UInt8] = [0, 0] + UInt16(NFNL_SUBSYS_NFTABLES).bigEndian.memoryBytes
        let begin = NetlinkRequest(type: UInt16(NFNL_MSG_BATCH_BEGIN), flags: 0, payload: header)
        let end = NetlinkRequest(type: begin.type + 1, flags: 0, payload: header)
        let batch: [NetlinkRequest] = [begin] + requests.dropLast() + [last]
        return NetlinkRequest.send(committing ? batch + [end] : batch, to: NETLINK_NETFILTER) { _ in
        }
    }

    private mutating func create(_ name: NFTable.Name) {
        requests.append(
            NetlinkRequest(
                NFT_MSG_NEWTABLE, flags: NLM_F_CREATE, name.family,
                [NFAttribute(NFTA_TABLE_NAME, text: name.table)]))
    }

    private mutating func create(_ chain: NFTable.Chain, in name: NFTable.Name) {
        let hook = [
            NFAttribute(NFTA_HOOK_HOOKNUM, chain.hook),
            NFAttribute(NFTA_HOOK_PRIORITY, UInt32(bitPattern: chain.priority)),
        ]
        let attributes = [
            NFAttribute(NFTA_CHAIN_TABLE, text: name.table),
            NFAttribute(NFTA_CHAIN_NAME, text: chain.name),
            NFAttribute(NFTA_CHAIN_TYPE, text: chain.kind.rawValue),
            NFAttribute(NFTA_CHAIN_HOOK, nested: hook),
        ]
        requests.append(
            NetlinkRequest(NFT_MSG_NEWCHAIN, flags: NLM_F_CREATE, name.family, attributes))
    }

    private mutating func append(
        _ rule: NFRule, comment: String, to chain: String, in name: NFTable.Name
    ) {
        let program = NFProgram(rule, in: name.family, firstSetID: nextSetID)
        for set in program.sets {
            requests += set.requests(id: UInt32(nextSetID), in: name)
            nextSetID += 1
        }
        let attributes = [
            NFAttribute(NFTA_RULE_TABLE, text: name.table),
            NFAttribute(NFTA_RULE_CHAIN, text: chain),
            NFAttribute(NFTA_RULE_EXPRESSIONS, nested: program.expressions),
            NFAttribute(NFTA_RULE_USERDATA, firstUserField: Array(comment.utf8) + [0]),
        ]
        requests.append(
            NetlinkRequest(
                NFT_MSG_NEWRULE, flags: NLM_F_CREATE | NLM_F_APPEND, name.family, attributes))
    }
}
