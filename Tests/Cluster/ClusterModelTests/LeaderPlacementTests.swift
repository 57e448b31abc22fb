import ClusterModel
import MeshBase
import Testing

/// A server's site is the letter in its name; `?` is an unknown site.
@Suite("The placement of the datastore's leader") struct LeaderPlacementTests {
    private typealias Misplacement = LeaderPlacement.Misplacement

    @Test(
        "Only a leader outside the one site with the most working servers is misplaced",
        arguments: [
            ("b1", "a1 a2 b1", "a1 a2"),
            ("b1", "a3 b1 a1 b2 a2", "a1 a2 a3"),
            ("d1", "a1 a2 b1 c1 d1", "a1 a2"),
            ("a2", "a1 a2 b1", nil),
            ("a1", "a1 a2 a3", nil),
            ("b1", "a1 b1", nil),
            ("c1", "a1 b1 c1", nil),
            ("c1", "a1 a2 b1 b2 c1", nil),
            ("?1", "a1 a2 ?1", nil),
            ("b1", "?1 ?2 b1", nil),
            ("b1", "a1 a2 b1 ?1 c1", nil),
            ("b1", "a1 a2", nil),
        ] as [(String, String, String?)])
    func misplacement(leader: String, servers: String, successors: String?) {
        let expected = successors?.split(separator: " ").map(id)
        #expect(misplaced(leader, among: servers)?.successors == expected)
    }

    @Test(
        "The leader tries first, then each server at the site, all with growing pauses",
        arguments: [
            ("b1", ["30 a1", "90 a2", "210 a1", "450 a2"]),
            ("a1", ["60 a1", "120 a1", "240 a1", "480 a1"]),
            ("a2", ["90 a2", "150 a2", "270 a2", "510 a2"]),
            ("c1", []),
        ] as [(String, [String])])
    func turns(node: String, expected: [String]) {
        let state = misplaced("b1", among: "a1 a2 b1 c1")
        #expect(moves(on: node, until: 600) { _ in state } == expected)
    }

    @Test("A misplacement that keeps ending, or keeps changing, causes no move")
    func hysteresis() {
        let states = ["b1", "c1"].map { misplaced($0, among: "a1 a2 b1 c1") }
        #expect(moves(on: "b1", until: 600) { $0 % 40 == 0 ? nil : states[0] }.isEmpty)
        #expect(moves(on: "a1", until: 600) { states[$0 / 50 % 2] }.isEmpty)
    }

    @Test("Servers that disagree about the sites move the leadership at most twice an hour each")
    func disagreement() {
        var placements = ["a1": LeaderPlacement(), "b1": LeaderPlacement()]
        var leader = "a1"
        var lateMoves = 0
        for second in stride(from: 0, to: 5 * 3_600, by: 10) {
            for (node, other) in [("a1", "b1"), ("b1", "a1")] {
                let servers = [(node, "here"), ("c1", "here"), (other, "there")].map {
                    LeaderPlacement.Server(node: id($0), site: $1)
                }
                let state = Misplacement(leader: id(leader), servers: servers)
                guard placements[node]?.update(state, on: id(node), at: time(second)) != nil
                else { continue }
                leader = node
                if second >= 3_600 { lateMoves += 1 }
            }
        }
        #expect((1...16).contains(lateMoves))
    }

    @Test("An hour without an attempt ends the backoff")
    func backoffEnds() {
        let state = misplaced("b1", among: "a1 a2 b1")
        let all = moves(on: "b1", until: 4_200) { (500..<4_100).contains($0) ? nil : state }
        #expect(all.suffix(3) == ["450 a2", "4130 a1", "4190 a2"])
    }

    @Test("A misplacement is overdue after five minutes, until it ends")
    func overdue() {
        var placement = LeaderPlacement()
        let state = misplaced("b1", among: "a1 a2 b1")
        _ = placement.update(state, on: id("a1"), at: time(1_000))
        #expect(placement.overdue(at: time(1_299)) == nil)
        #expect(placement.overdue(at: time(1_300))?.preferredSite == "a")
        _ = placement.update(nil, on: id("a1"), at: time(1_310))
        #expect(placement.overdue(at: time(2_000)) == nil)
    }

    private func misplaced(_ leader: String, among names: String) -> Misplacement? {
        let servers = names.split(separator: " ").map {
            LeaderPlacement.Server(node: id($0), site: $0.first == "?" ? nil : String($0.prefix(1)))
        }
        return Misplacement(leader: id(leader), servers: servers)
    }

    /// Probes every ten seconds, and returns the second and the successor of each move.
    private func moves(on node: String, until end: Int, _ state: (Int) -> Misplacement?) -> [String]
    {
        var placement = LeaderPlacement()
        return stride(from: 0, through: end, by: 10).compactMap { second in
            placement.update(state(second), on: id(node), at: time(second)).map {
                "\(second) \(String(decoding: $0.bytes.bytes.prefix(2), as: UTF8.self))"
            }
        }
    }

    private func time(_ second: Int) -> BootInstant { BootInstant.zero + .seconds(second) }

    private func id(_ name: some StringProtocol) -> NodeID {
        NodeID(Bytes32(Array(name.utf8) + repeatElement(0, count: 30)) ?? .zero)
    }
}
