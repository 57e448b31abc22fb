import CNetlink
import Glibc

/// Reads and changes the tables of the calling thread's network namespace.
extension NFTable {
    private static let readAttempts: Int = 5

    /// Creates or replaces the tables in one transaction, so that no packet passes in between.
    package static func load(_ tables: [NFTable]) throws(SystemCallError) {
        var transaction = NFTransaction()
        for table in tables {
            transaction.delete(table.name)
            transaction.add(table, comment: table.digest)
        }
        try transaction.commit("load nftables rules")
    }

    /// Deletes a table. A table that is already gone is not an error.
    package static func delete(_ name: Name) throws(SystemCallError) {
        var transaction = NFTransaction()
        transaction.delete(name)
        try transaction.commit("delete the nftables table \(name)")
    }

    /// The names of all IP tables; empty if the kernel has no nftables.
    package static func allNames() -> [Name] { request(NFT_MSG_GETTABLE).compactMap(\.tableName) }

    /// Whether the name of every IP table satisfies `predicate`; `false` if they cannot be listed.
    package static func allNamesSatisfy(_ predicate: (Name) -> Bool) -> Bool {
        var isSatisfied = true
        let request = NetlinkRequest(NFT_MSG_GETTABLE, flags: NLM_F_DUMP, nil, [])
        let error = request.send(to: NETLINK_NETFILTER) {
            if NFMessage(payload: $0).tableName.map(predicate) == false { isSatisfied = false }
        }
        return error == 0 && isSatisfied
    }

    /// Reads the tables with these names, in all families.
    package static func outlines(of names: [String]) -> [Name: Outline] {
        var outlines: [Name: Outline] = [:]
        // A dump can skip entries while another program changes its own tables.
        for _ in 0..<readAttempts {
            let before = generation
            outlines = [:]
            for table in request(NFT_MSG_GETTABLE) {
                guard let name = table.tableName, names.contains(name.table) else { continue }
                outlines[name] = outline(of: name, flags: table.number(NFTA_TABLE_FLAGS) ?? 0)
            }
            if generation == before { break }
        }
        return outlines
    }

    private static var generation: UInt32? {
        request(NFT_MSG_GETGEN, flags: NLM_F_ACK).first?.number(NFTA_GEN_ID)
    }

    private static func outline(of name: Name, flags: UInt32) -> Outline {
        var outline = Outline(hasDefaults: flags == 0)
        for chain in request(NFT_MSG_GETCHAIN, name.family) where chain.tableName == name {
            outline.comments[chain.text(NFTA_CHAIN_NAME) ?? ""] = []
            if chain.number(NFTA_CHAIN_POLICY) != NFProgram.accept { outline.hasDefaults = false }
        }
        for rule in request(
            NFT_MSG_GETRULE, name.family, [NFAttribute(NFTA_RULE_TABLE, text: name.table)])
        {
            let comment = rule.text(NFTA_RULE_USERDATA, offset: 2) ?? ""
            outline.comments[rule.text(NFTA_RULE_CHAIN) ?? "", default: []].append(comment)
        }
        return outline
    }

    /// After an error the result is incomplete, so that the table counts as changed.
    private static func request(
        _ type: nf_tables_msg_types, flags: Int32 = NLM_F_DUMP, _ family: Family? = nil,
        _ filter: [NFAttribute] = []
    ) -> [NFMessage] {
        var messages: [NFMessage] = []
        _ = NetlinkRequest(type, flags: flags, family, filter).send(to: NETLINK_NETFILTER) {
            // A slice would retain the whole receive buffer.
            messages.append(NFMessage(payload: Array($0)[...]))
        }
        return messages
    }
}

extension NFMessage {
    /// Tables, chains, rules and sets all have it in the same attribute.
    var tableName: NFTable.Name? {
        guard let family, let table = text(NFTA_TABLE_NAME) else { return nil }
        return NFTable.Name(family, table)
    }
}
