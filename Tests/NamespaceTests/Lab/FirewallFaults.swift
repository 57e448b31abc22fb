import Glibc

extension MeshMachine {
    /// Starts the node in a mount namespace that has no `nft` program.
    func upWithoutNFT(_ options: [String]) async throws -> LabProcess {
        let hide = #"mount --bind /dev/null "$(readlink -f "$(command -v nft)")"; exec "$@""#
        let node = try host.start(["sh", "-ec", hide, "sh"] + (try upCommand) + options)
        try await answers(node)
        return node
    }
}

extension LabHost {
    /// Makes the kernel reject changes to an IPv4 table while `body` runs, by giving it an owner.
    func withLockedTable(_ name: String, _ body: () async throws -> Void) async throws {
        let script = """
            import subprocess
            owner = subprocess.Popen(["nft", "-i"], stdin=subprocess.PIPE, bufsize=0)
            owner.stdin.write(b"add table ip \(name) { flags owner; }\\n")
            owner.wait()
            """
        let owner = try start(["python3", "-ISc", script])
        try await eventually("the table is locked") {
            try await shell("nft list tables").contains("ip \(name)")
        }
        try await body()
        owner.send(SIGKILL)
        try await eventually("the table is unlocked") {
            try await !shell("nft list ruleset").contains("flags owner")
        }
    }
}
