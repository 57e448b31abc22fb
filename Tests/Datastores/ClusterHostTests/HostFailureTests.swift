import ClusterHost
import LinuxIO
import Prerequisites
import Testing

@Suite("Failures of the init system and its files") struct HostFailureTests {
    private let scratch = ScratchDirectory()

    @Test(
        "A query to systemd is repeated after a timeout, but not after a rejection",
        arguments: [("Connection timed out", true), ("No files found", false)])
    func slowSystemd(message: String, isRepeated: Bool) {
        let script = "if mkdir \(scratch.path)/first; then echo \(message) >&2; exit 1; fi"
        #expect(querySystemd(["/bin/sh", "-c", script]).succeeded == isRepeated)
    }

    @Test("A start gate that cannot be removed is reported as a failure")
    func remainingGates() throws {
        let dropIn = scratch.path + "/etc/systemd/system/k3s.service.d/90-edgevpn.conf"
        let shared = scratch.path + "/etc/conf.d/k3s"
        try updateFile(shared, Array("A=1\n# edgevpn-swift: begin (changes here are lost)\n".utf8))
        for path in [dropIn, shared + ".new"] { try updateFile(path + "/obstacle", []) }
        let result = removeStartGates(root: scratch.path, k3sConfiguration: "/etc/rancher/k3s")
        #expect(result.files.isEmpty)
        #expect(result.failures.keys.sorted() == [shared, dropIn])
    }
}
