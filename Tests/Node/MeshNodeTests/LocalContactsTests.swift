import MeshBase
import MeshNode
import NetAddress
import Testing

@Suite("Contacting the members on a link") struct LocalContactsTests {
    /// Returns the contacts of a node that has just discovered the members with these numbers.
    private func discover(_ members: ClosedRange<Int>) -> LocalContacts {
        var contacts = LocalContacts()
        for number in members {
            let address = SocketAddress(ip: .v4(UInt32(number)), port: 7_000)
            contacts.add([address], members: number, at: .zero)
        }
        return contacts
    }

    /// Returns what each of 100 such nodes selects.
    private func selections(_ members: ClosedRange<Int>) -> [[[SocketAddress]]] {
        var random = SeededGenerator(seed: 1)
        return (0..<100).map { _ in
            var contacts = discover(members)
            let selected = contacts.take(members: members.upperBound, random: &random)
            #expect(contacts.deadline == nil)
            return selected
        }
    }

    @Test("A node contacts every member of a small link, and the first three without delay")
    func smallLink() {
        #expect(discover(3...3).deadline == BootInstant.zero)
        #expect(discover(4...8).deadline == BootInstant.zero + .milliseconds(150))
        #expect(selections(1...8).allSatisfy { $0.count == 8 })
    }

    @Test("Nodes that discover a crowd at once each contact three members, and not the same ones")
    func crowdAtOnce() {
        let selected = selections(1...50)
        #expect(selected.allSatisfy { $0.count == 3 })
        #expect(Set(selected.joined()).count > 40)
    }

    @Test("About one node of a crowded link contacts each later member")
    func laterMembers() {
        #expect((25...75).contains(selections(51...100).joined().count))
    }
}
