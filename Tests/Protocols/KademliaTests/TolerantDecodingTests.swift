import Kademlia
import MeshBase
import Testing

private let id = "2:id20:abcdefghij0123456789"
/// Compact node info with the address 65.66.67.68.
private let node = "mnopqrstuvwxyz123456ABCDEF"

private func response(_ fields: String, rest: String = "1:t2:aa1:y1:r") -> String {
    "d1:rd\(id)\(fields)e\(rest)e"
}

private func decode(_ text: String) throws -> KRPCMessage {
    try KRPCMessage(decoding: Array(text.utf8))
}

@Suite("KRPC that is not canonical")
struct TolerantDecodingTests {
    private static let oneNode = "5:nodes26:\(node)"

    @Test(
        "A response keeps its nodes despite a deviation that libtorrent accepts",
        arguments: [
            // bittorrent/bootstrap-dht, the software of dht.libtorrent.org, writes `v` last.
            response(oneNode, rest: "1:t2:aa1:y1:r1:v4:LT12"),
            "d1:y1:r1:t2:aa1:rd\(oneNode)\(id)ee",
            response(oneNode + "5:nodes0:"),
            response("5:nodes026:\(node)"),
            response(oneNode + "1:pi06881e1:qi-0e1:si18446744073709551615e"),
            response("5:nodes30:\(node)half"),
            response(oneNode + "6:nodes63:odd"),
            response(oneNode + "1:vd1:bi1e1:ai2ee"),
            response(oneNode) + "spare",
        ])
    func toleratesResponse(_ text: String) throws {
        #expect(try decode(text).summary == "1 nodes, 0 peers")
    }

    @Test(
        "Queries, errors and peer lists are accepted in the forms that libtorrent accepts",
        arguments: [
            // The ping with which bittorrent/bootstrap-dht verifies a node.
            ("d2:ip6:ABCDEF1:ad\(id)e1:t4:aaaa1:q4:ping1:v4:LT121:y1:qe", "ping"),
            ("d1:eli204ee1:t2:aa1:y1:ee", "error 204"),
            ("d1:e4:oops1:t2:aa1:y1:ee", "error 201"),
            ("d1:t2:aa1:y1:ee", "error 201"),
            (response("6:valuesl12:ABCDEFGHIJKLe"), "0 nodes, 2 peers"),
            (response("6:valuesl18:ABCDEFGHIJKLMNOPQRe"), "0 nodes, 1 peers"),
        ])
    func toleratesOtherMessages(_ text: String, _ content: String) throws {
        #expect(try decode(text).summary == content)
    }

    @Test(
        "A stored value is accepted only in its canonical form, whatever surrounds it",
        arguments: [
            ("d1:ai2e1:bi1ee", true), ("d1:bi1e1:ai2ee", false), ("li01ee", false),
            ("01:x", false),
        ])
    func storedValueMustBeCanonical(_ value: String, _ isCanonical: Bool) throws {
        guard case .response(let found) = try decode("d1:y1:r1:t2:aa1:rd1:v\(value)\(id)ee").body
        else {
            Issue.record("not a response")
            return
        }
        #expect(found.value == (isCanonical ? Array(value.utf8) : nil))
        let put = "d1:y1:q1:t2:aa1:q3:put1:ad1:v\(value)5:token1:x\(id)ee"
        if isCanonical {
            #expect(try decode(put).summary == "another query")
        } else {
            let error = KRPCDecodingError.refused(transaction: Array("aa".utf8), .malformed)
            #expect(throws: error) { try decode(put) }
        }
    }
}
