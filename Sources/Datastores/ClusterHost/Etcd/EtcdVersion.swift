/// The version that etcd or etcdctl reports.
package struct EtcdVersion: Hashable, Sendable {
    package var major: Int
    package var minor: Int
    /// `3.4.23`
    package var text: String

    /// - Parameter output: `etcd Version: 3.4.23` or `etcdctl version: 3.4.23`, and more lines.
    package init?(output: String) {
        guard let line = output.split(separator: "\n").first, line.contains("ersion: "),
            let text = line.split(separator: " ").last
        else { return nil }
        let parts = text.split(separator: ".")
        guard parts.count >= 3, let major = Int(parts[0]), let minor = Int(parts[1]) else {
            return nil
        }
        self.major = major
        self.minor = minor
        self.text = String(text)
    }

    /// Whether learners, which joining requires, are supported. They were added in 3.4.
    package var hasLearners: Bool { (major, minor) >= (3, 4) }
}
