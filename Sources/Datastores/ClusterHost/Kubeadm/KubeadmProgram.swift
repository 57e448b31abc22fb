import ClusterModel

/// Runs `kubeadm`. Secrets reach it only through files.
package struct KubeadmProgram {
    /// Stops a running command when readable.
    let interrupt: Int32

    /// The first version that reads configuration files of version v1beta4.
    static let oldestMinorVersion: Int = 31

    /// The version, such as `v1.34.3`.
    func version() throws(HostFailure) -> K3sVersion {
        let output = try run(["version", "-o", "short"])
        guard let version = K3sVersion(String(output.prefix { !$0.isWhitespace })) else {
            throw HostFailure("`kubeadm version` printed no version")
        }
        return version
    }

    /// - Returns: the standard output.
    @discardableResult
    func run(_ arguments: [String], limit: Duration = .seconds(30)) throws(HostFailure) -> String {
        let result = runProgram(
            "kubeadm", arguments,
            limit: max(1_000, Int(limit / .milliseconds(1))), interrupt: interrupt)
        guard result.succeeded else {
            let command = arguments.prefix { !$0.hasPrefix("-") }.joined(separator: " ")
            let cause = result.hasEnded ? Self.cause(inErrors: result.errors) : nil
            throw HostFailure("kubeadm \(command) failed: \(cause ?? result.problem)")
        }
        return result.output
    }

    /// Picks the cause out of kubeadm's standard error, whose last line is only a hint about `--v`.
    package static func cause(inErrors text: String) -> String? {
        let lines = text.split(separator: "\n").map { $0.drop(while: \.isWhitespace) }
        let failedChecks = lines.filter { $0.hasPrefix("[ERROR ") }
        let causes =
            failedChecks.isEmpty ? lines.filter { $0.hasPrefix("error") } : failedChecks
        guard !causes.isEmpty else { return nil }
        return causes.prefix(3).map { $0.prefix(300) }.joined(separator: "; ")
    }
}
