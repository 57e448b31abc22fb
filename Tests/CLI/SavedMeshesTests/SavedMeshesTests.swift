import JSONCoding
import Foundation
import HTTPAPI
import MeshBase
import Operations
import ProcessSupport
import SavedMeshes
import Testing

@Suite("Saved meshes") struct SavedMeshesTests {
    @Test("A selector takes names, lists, patterns and all, and rejects an item without a match")
    func selection() throws {
        let home = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString)
        defer { try? FileManager.default.removeItem(at: home) }
        for name in ["shop1", "shop2", "depot", ".draft-1"] {
            try FileManager.default.createDirectory(
                at: home.appending(path: "edgevpn/meshes/\(name)"),
                withIntermediateDirectories: true)
        }
        try Data().write(to: home.appending(path: "edgevpn/meshes/notes.txt"))
        let store = try MeshStore(environment: ["XDG_DATA_HOME": home.path])
        #expect(try store.select("all").map(\.name) == ["depot", "shop1", "shop2"])
        #expect(try store.select("shop*, shop1").map(\.name) == ["shop1", "shop2"])
        for selector in ["", "shop1,", "shop3", "../meshes", ".*"] {
            #expect(throws: CommandFailure.self) { try store.select(selector) }
        }
        let shop = try store.named("shop1")
        #expect(MeshListing.text([MeshListing(shop)]).contains("not a readable token"))
        #expect(
            shop.startFailure(inLog: "starting\nerror: damaged; run `mv state state.damaged`\n")
                == "damaged; run `mv state state.damaged && edgevpn-swift mesh add shop1`")
    }

    @Test(
        "A name cannot be a path, a pattern or a flag",
        arguments: ["", "all", "..", "a/b", "a*", "-a", "a,b"])
    func invalidNames(name: String) { #expect(!MeshStore.isName(name)) }

    @Test("A change is the same whichever meshes and consent flags it has")
    func changeIdentity() {
        let first = MeshCommandLine(["revoke", "--mesh", "all", "old", "--yes", "--mesh-timeout=3"])
        #expect(first.text == "revoke old" && first.flags == ["--yes"])
        #expect(first.digest == MeshCommandLine(["revoke", "old", "--mesh=shop1"]).digest)
        #expect(first.digest != MeshCommandLine(["revoke", "new"]).digest)
        #expect(
            MeshCommandLine(["a", "--", "--yes"]).arguments(adding: ["-b"]) == [
                "a", "-b", "--", "--yes",
            ])
        #expect(throws: CommandFailure.self) {
            try MeshCommandLine(["apply", "-"]).requireRepeatable()
        }
    }

    @Test("A change is finished only after its confirmation, and until the next change")
    func finishedChanges() {
        var record = MeshRecord()
        record.approve("set a")
        record.setSubmitted(true, digest: "a")
        #expect(!record.hasFinished("set a", digest: "a"))
        record.finish("set a")
        #expect(record.hasFinished("set a", digest: "a"))
        record.setSubmitted(true, digest: "b")
        #expect(!record.hasFinished("set a", digest: "a"))
    }

    @Test("An outstanding change is listed once and last, whatever the order of its options")
    func outstandingChanges() {
        var record = MeshRecord()
        for command in ["set --a 1 --b 2", "set --a 2 --b 1", "set --b 2 --a 1"] {
            record.approve(command)
        }
        #expect(record.outstanding == ["set --a 2 --b 1", "set --b 2 --a 1"])
    }

    @Test("Only a failed command stops a rollout, and the next mesh replaces an unreachable first")
    func rollout() async {
        func batches(_ names: [String]) async -> [[String]] {
            var batches: [[String]] = []
            let plans: [MeshResult] = names.map { MeshResult($0) }
            let results = await MeshRollout.apply(plans, isTested: false) { batch, _ in
                batches.append(batch.map(\.mesh))
                return batch.map { (plan: MeshResult) -> MeshResult in
                    var result = plan
                    if plan.mesh == "cut" { result.status = .unreachable }
                    if ["changed", "fails"].contains(plan.mesh) { result.status = .problem }
                    result.hasFailedCommand = plan.mesh == "fails"
                    return result
                }
            }
            #expect(results.map(\.mesh) == names)
            return batches
        }
        let passed = await batches(["cut", "changed", "a", "b", "c"])
        #expect(passed == [["cut"], ["changed"], ["a"], ["b", "c"]])
        let stopped = await batches(["cut", "fails", "a"])
        #expect(stopped == [["cut"], ["fails"]])
    }

    @Test("Death by SIGINT differs from exit status 130")
    func programExit() {
        #expect(ProgramExit(waitStatus: 2) == .signal(2))
        #expect(ProgramExit(waitStatus: 0x83) == .signal(3))
        #expect(ProgramExit(waitStatus: 130 << 8) == .status(130))
    }

    @Test("The exit status distinguishes a problem from a lack of contact")
    func exitStatus() {
        let results = [MeshResult("a"), MeshResult("b", .unreachable), MeshResult("c", .problem)]
        #expect((1...3).map { Array(results.prefix($0)).exitStatus.rawValue } == [0, 4, 1])
    }

    @Test("Contact with a hub alone does not count as contact with the site")
    func hubIsNotTheSite() {
        var trust = TrustModel(meshID: "", node: "laptop", root: "", owner: "")
        trust.members = ["laptop", "colleague", "hub", "till"].map {
            TrustMemberModel(id: $0, hostname: $0)
        }
        trust.members[1].visitor = true
        trust.members[2].configuredPeer = true
        trust.members[3].online = false
        #expect(!trust.reachesSite)
        #expect(trust.isSiteUndecided(unknown: ["till"]))
        #expect(!trust.isSiteUndecided(unknown: ["colleague"]))
        trust.members[2].role = .server
        #expect(trust.reachesSite && !trust.isSiteUndecided(unknown: ["till"]))
    }

    @Test("A machine counts as removed only if neither its hostname nor its ID matches a member")
    func membersByAnyName() {
        var trust = TrustModel(meshID: "", node: "laptop", root: "", owner: "")
        trust.members = [("a", "till"), ("b", "twin"), ("c", "twin")].map { digit, hostname in
            TrustMemberModel(id: String(repeating: digit, count: 64), hostname: hostname)
        }
        #expect(["till", "twin", "aaaaaaaa"].filter { !trust.hasMember($0) } == [])
        #expect(["stolen", "dddddddd"].filter(trust.hasMember) == [])
    }

    @Test("A summary merges lines that differ only in IDs")
    func summary() {
        var results = [MeshResult("a"), MeshResult("b")]
        results[0].output = ["  old (0123abcd): revoked", "key 0123abcd: stays"]
        results[1].output = [
            "loses its quorum", "  old (89abcdef): revoked", "key 89abcdef: stays",
        ]
        #expect(
            MeshSummary.lines(of: results) == [
                "in a, b:", "  old: revoked", "  key ID: stays",
                "    ID: 0123abcd in a; 89abcdef in b", "in b:", "  loses its quorum",
            ])
        #expect(MeshSummary.lines(of: [results[0]]).last == "  key 0123abcd: stays")
    }

    @Test("Text from a mesh can neither control the terminal nor start a line")
    func textStaysText() {
        var result = MeshResult("a", .problem, problems: ["x\nhealthy meshes: 1 of 1"])
        result.output = ["\u{1B}[2J\r"]
        let lines = result.lines + MeshSummary.lines(of: [result])
        #expect(lines.count == 4 && lines.joined().utf8.allSatisfy { $0 >= 0x20 })
    }

    @Test("A command's JSON is nested unchanged, and JSON lines become a list")
    func nestedJSON() throws {
        func nested(_ text: String) throws -> String {
            String(decoding: try encodeJSON(MeshResult.json(in: text)), as: UTF8.self)
        }
        let text = #"{"a":[1,-2,0.5,18446744073709551615,true,null,"1"],"b":{}}"#
        #expect(try nested(text) == text)
        #expect(try nested("{}\n{}\n") == "[{},{}]")
        #expect(MeshResult.json(in: "plain text") == nil)
    }
}
