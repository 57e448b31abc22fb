// One site behind a symmetric NAT and one behind a port-restricted NAT. Two public members report
// their observed addresses to both:
//
//     anna --- port-restricted ----+          +--- rosa, public
//                                  +--- core --+
//     bert --- symmetric, random --+          +--- sven, public
//
// To measure the success rate, which takes a few minutes:
//
//     HARD_TRIES=20 .scripts/test --filter BirthdayTests

import Prerequisites
import Foundation
import Testing

extension MeshTests {
    @Suite("Birthday punching")
    struct BirthdayTests {
        /// A single attempt may fail by chance. Each time, punching must be attempted, the relay
        /// must carry traffic meanwhile, and any direct path found must work.
        @Test("Birthday punching is attempted when both nodes enable it")
        func birthdayPunchingRunsWhenEnabled() async throws {
            let tries = setting("HARD_TRIES", default: 1)
            var times: [Duration] = []
            for _ in 0..<tries {
                if let time = try await meet() { times.append(time) }
            }
            print("measured: many ports found a way in \(times.count) of \(tries) tries")
            report("until it was found", times)
            if tries >= 20 { #expect(times.count * 100 >= tries * 85) }
        }

        private func meet() async throws -> Duration? {
            var found: Duration?
            try await withMesh { mesh in
                let nat = try await NATLab(mesh)
                let wish = ["--birthday-punching", "on"]
                let sven = try await nat.site(4, .open, name: "sven")
                let trio = try await mesh.startNATTrio(
                    .portRestricted, .symmetricRandom, in: nat, told: wish
                ) { _ in
                    _ = try await sven.machine.up(["--no-mdns", "--peer", "45.18.1.2:7001"])
                }
                let begin = ContinuousClock.now
                try await trio.anna.reaches(trio.bert)
                try await eventually("many ports are tried", within: .seconds(60)) {
                    let peer = try await trio.bert.peer("anna")
                    return peer.pathReason?.hasPrefix("birthday") == true || peer.path == "direct"
                }
                try await trio.anna.reaches(trio.bert)
                do {
                    try await trio.anna.waitForDirectPath(to: "bert", within: .seconds(90))
                    try await trio.bert.waitForDirectPath(to: "anna")
                    found = ContinuousClock.now - begin
                } catch is LabFailure {
                    // A miss only counts toward the success rate.
                }
                try await trio.anna.reaches(trio.bert)
                try await trio.bert.reaches(trio.anna)
            }
            return found
        }
    }
}
