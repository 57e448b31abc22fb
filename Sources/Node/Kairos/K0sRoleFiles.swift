import Configuration
import YAML

/// The `k0s` and `k0s-worker` sections, as arguments and variables for each role.
package struct K0sRoleFiles: Hashable, Sendable {
    package var arguments: [K3sRoleFiles.Role: [String]] = [:]
    /// `NAME='value'` each; secret.
    package var environment: [K3sRoleFiles.Role: [String]] = [:]

    /// Flags that the node sets itself, or that would start another cluster.
    private static let reservedFlags: Set = [
        "--config", "-c", "--data-dir", "--token-file", "--single", "--enable-worker",
        "--init-only", "--status-socket",
    ]

    package init() {}

    /// - Parameter isCoordinated: whether the node starts k0s and sets the flags that it needs.
    init(_ config: CloudConfig, isCoordinated: Bool, _ notes: inout KairosDiagnostics) {
        for (role, section) in [(K3sRoleFiles.Role.server, config.k0s), (.agent, config.k0sWorker)]
        {
            let words = Self.words(section.arguments, &notes)
            arguments[role] = isCoordinated ? Self.flags(words, &notes) : words.map(\.value)
            // k0s exits if it gets a token from two sources.
            environment[role] = environmentLines(
                section.environment, reserved: isCoordinated ? ["K0S_TOKEN"] : [], &notes)
        }
    }

    /// provider-kairos joins the items into one command line, so an item may hold several words.
    private static func words(
        _ items: [Located<String>], _ notes: inout KairosDiagnostics
    ) -> [Located<String>] {
        items.flatMap { item -> [Located<String>] in
            let words = commandWords(of: item.value)
            // The file that stores them has one word per line, and comments.
            if words.contains(where: {
                $0.isEmpty || $0.hasPrefix("#") || $0.contains(where: \.isNewline)
            }) {
                notes.fail(
                    item, "an argument is empty, starts with # or contains a line break",
                    fix: "write --FLAG=VALUE on one line")
            }
            return words.map { Located(value: $0, path: item.path, location: item.location) }
        }
    }

    /// Returns one `--flag` or `--flag=value` per flag, without the reserved flags.
    private static func flags(_ words: [Located<String>], _ notes: inout KairosDiagnostics)
        -> [String]
    {
        var remaining = words[...]
        var flags: [String] = []
        while let word = remaining.popFirst() {
            guard word.value.hasPrefix("-") else {
                // Not quoted in the message: k0s accepts a join token here.
                notes.warn(
                    word, "an argument has no effect: it belongs to no flag",
                    fix: "write --FLAG=VALUE; the mesh provides the join token")
                continue
            }
            var flag = word.value
            // The value of a flag such as --kubelet-extra-args starts with a dash itself.
            if !flag.contains("="), let next = remaining.first,
                !next.value.hasPrefix("-") || flag.hasSuffix("-extra-args")
            {
                flag += "=" + next.value
                remaining.removeFirst()
            }
            let name = String(flag.prefix { $0 != "=" })
            if reservedFlags.contains(name) {
                notes.warn(word, "\(name) has no effect: the mesh controls it", fix: "remove it")
            } else {
                flags.append(flag)
            }
        }
        return flags
    }
}
