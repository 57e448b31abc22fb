import Foundation
import NodeClient
import Operations
import Testing

@Suite("The progress of cluster reboot") struct RebootProgressTests {
    /// Returns the state after the node has listed the reboot of alpha in these phases; `nil` is no entry.
    /// In the phase "stopped", the node does not respond.
    private func progress(_ phases: [String?], secondsApart: Int = 1, inside: [String] = ["a"])
        throws -> ProgressModel
    {
        let json = #"{"id": "a", "hostname": "alpha", "local": true}"#
        let machine = try JSONDecoder().decode(FleetModel.Machine.self, from: Data(json.utf8))
        var (progress, now) = (RebootProgress([machine]), ContinuousClock.now)
        progress.noteQueued(machine, at: now)
        var state = ProgressModel(state: .none)
        for phase in phases {
            let entry = phase.map {
                #"{"id": "a", "hostname": "alpha", "change": "reboot", "phase": "\#($0)", "waitingFor": "why"}"#
            }
            now += .seconds(secondsApart)
            if phase == "stopped" {
                let stopped = progress.observeShutdown(at: now)
                state = try #require(stopped)
                continue
            }
            state = progress.observe(
                try JSONDecoder().decode(
                    [PlannedChangeModel].self, from: Data("[\(entry ?? "")]".utf8)), inside: inside,
                at: now)
        }
        return state
    }

    @Test("A machine is back in service only after the command has seen its reboot begin")
    func success() throws {
        #expect(try progress([nil, nil]).state == .running)
        #expect(try progress([nil, "queued", "draining"]).waitingFor == "why")
        let done = try progress([nil, "queued", "draining", "changing", "returning", nil])
        #expect(
            done.state == .done && done.steps == ["alpha: rebooting", "alpha: back in service"])
    }

    @Test("A reboot that is canceled, fails or never ends makes the command fail")
    func failures() throws {
        #expect(try progress(["queued", nil]).problem == "the reboot of alpha was canceled")
        #expect(try progress(["draining", "failed"]).problem == "why")
        #expect(
            try progress(["queued", "changing", "changing"], secondsApart: 900).state == .failed)
        #expect(try progress(["failed", "queued"]).state == .running)
        #expect(
            try progress(["queued", "changing", nil], inside: []).problem
                == "alpha is no longer in the cluster")
    }

    @Test("A local node that stops is a reboot only after its drain")
    func localNode() throws {
        #expect(try progress(["changing", "stopped"]).state == .done)
        #expect(try progress(["draining", "stopped"]).state == .running)
        #expect(try progress(["draining", "stopped", "changing", "stopped"]).state == .done)
        #expect(try progress(["draining", "stopped"], secondsApart: 30).state == .failed)
    }
}
