/// The version that `k3s --version` prints.
package struct K3sVersion: Codable, Hashable, Sendable {
    package var major: Int
    package var minor: Int
    /// `v1.32.4+k3s1`
    package var text: String

    /// - Parameter output: `NAME version v1.32.4+k3s1 (6b330558)`, and more lines. NAME is the name of the
    ///   file that was run, such as `k3s-arm64` (K3s, `appName` in pkg/cli/cmds/agent.go).
    package init?(output: String) {
        let words = output.split(separator: "\n").first?.split(separator: " ") ?? []
        guard let index = words.dropFirst().dropLast().lastIndex(of: "version") else { return nil }
        let text = words[index + 1]
        // RKE2 prints the same line, also with the name of its file.
        guard text.contains("k3s") || words[0].hasPrefix("k3s"), !text.contains("+rke2") else {
            return nil
        }
        self.init(String(text))
    }

    package init?(_ text: String) {
        let parts = text.drop { $0 == "v" }.split(separator: ".")
        guard text.first == "v", text.utf8.count <= 64, parts.count >= 3, let major = Int(parts[0]),
            let minor = Int(parts[1]), (0...999).contains(major), (0...999).contains(minor)
        else { return nil }
        self.major = major
        self.minor = minor
        self.text = text
    }
}
