import NetAddress
import Testing

@Suite("Access lists")
struct AccessListTests {
    @Test(
        "The longest matching prefix wins, and deny wins a tie",
        arguments: [
            ("172.17.0.2", true), ("172.17.9.7", false), ("172.17.9.8", true),
            ("172.18.0.1", false),
            ("10.0.0.1", false), ("10.0.0.2", false), ("fd00:17::2", true), ("fd00:18::2", false),
        ])
    func longestPrefixWins(_ address: String, _ isAllowed: Bool) throws {
        let list = AccessList(
            allowed: prefixes("172.17.0.0/16", "172.17.9.8/32", "10.0.0.1/32", "fd00:17::/64"),
            denied: prefixes("172.17.9.0/24", "10.0.0.1/32", "0.0.0.0/0", "192.168.0.0/16"))
        #expect(list.allows(try #require(IPAddress(address))) == isAllowed)
    }

    @Test("An empty list denies every address")
    func emptyListDeniesAll() throws {
        #expect(!AccessList().allows(try #require(IPAddress("127.0.0.1"))))
    }

    /// Lists built from the machine's routes are compared to detect changes, and most routes are
    /// irrelevant.
    @Test("Denied prefixes without effect do not affect equality")
    func redundantDenialsDoNotAffectEquality() {
        let short = AccessList(allowed: prefixes("10.1.0.0/16"))
        let long = AccessList(
            allowed: prefixes("10.1.0.0/16", "10.1.0.0/16"),
            denied: prefixes("0.0.0.0/0", "192.168.0.0/16", "10.2.0.0/24"))
        #expect(short == long)
    }
}

private func prefixes(_ texts: String...) -> [IPPrefix] { texts.compactMap { IPPrefix($0) } }
