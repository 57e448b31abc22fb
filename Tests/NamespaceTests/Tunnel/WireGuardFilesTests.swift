import Foundation
import Prerequisites
import Testing

/// Compares real-world files against wg-quick(8) with wireguard-go. Tests/Support/WireGuardFiles/compare
/// checks all of them; this test samples one in WIREGUARD_FILES_EVERY.
@Test("Configuration files have the same effect as with wg-quick", .needsLab)
func configurationEffectsMatchWgQuick() async throws {
    let every = setting("WIREGUARD_FILES_EVERY", default: 5)
    try await withLab { lab in
        let machines = [try await lab.host("left"), try await lab.host("right")]
        let program = checkout.appending(path: "Tests/Support/WireGuardFiles/compare").path
        let comparison = try LabProcess.start(
            [
                "env", "EDGEVPN_BINARY=\(try Lab.binary())", "PYTHONDONTWRITEBYTECODE=1",
                "TMPDIR=\(lab.directory)", program, "--every", "\(every)", "--within",
            ] + machines.map(\.namespace), in: lab.directory)
        _ = try await comparison.succeed(within: .seconds(1_200))
    }
}
