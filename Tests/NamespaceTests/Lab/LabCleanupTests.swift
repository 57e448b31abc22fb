import Foundation
import Glibc
import Prerequisites
import Testing

@Test("The labs of a killed test process are removed", .needsLab)
func labsOfKilledProcessAreRemoved() async throws {
    try await withLab { lab in
        let owner = try await lab.host("owner").start(["sleep", "600"])
        let namespace = try Lab.prefix(of: owner.identifier) + "-1-host"
        let paths = ["\(Lab.namespaceDirectory)/\(namespace)", "/tmp/\(namespace)"]
        try await lab.command(["ip", "netns", "add", namespace])
        try await lab.command(["mkdir", paths[1]])
        let daemon = try LabHost(lab: lab, name: "host", namespace: namespace)
            .start(["sh", "-c", "echo started; exec sleep 600"])
        try await daemon.waitForOutput("started")
        let cleanup = try Lab.removeLabs(afterExitOf: owner.identifier, loggingIn: lab.directory)
        try await Task.sleep(for: .milliseconds(500))
        #expect(daemon.exitCode == nil, "the owner still runs")

        owner.send(SIGKILL)
        try await owner.end(within: waitLimit)
        #expect(try await cleanup.end(within: waitLimit) == 0)
        #expect(try await daemon.end(within: waitLimit) == 128 + SIGKILL)
        #expect(!paths.contains(where: FileManager.default.fileExists))
    }
}
