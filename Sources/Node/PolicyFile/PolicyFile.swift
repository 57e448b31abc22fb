import AccessPolicy
import Configuration
import MeshBase
import MeshNode
import YAML

// From a file to the value that an admin signs:
//
// 1. `PolicyReader` declares the groups, networks and guests, and then resolves every name.
// 2. The policy is encoded, which checks its limits.
// 3. The file's tests run against the decoded bytes.

/// A valid policy file whose tests pass.
package struct PolicyFile: Sendable {
    package let policy: ResolvedPolicy
    /// The content of the `policy` entry.
    package let content: [UInt8]
    package let explainer: AccessExplainer
    /// The number of services that the tests checked.
    package let passedTests: Int
    /// Settings that are valid, but probably not intended.
    package let warnings: [ConfigError]
    /// The node ID or guest key behind each name. A guest's name starts with ``guestPrefix``.
    package let resolvedNames: [String: Bytes32]

    package static let guestPrefix: String = "guest "

    /// In bytes: enough for the largest policy that can be encoded.
    package static let sizeLimit: Int = 1 << 20
    /// More than fit on a screen.
    private static let problemLimit = 50

    /// - Parameter roster: `nil` to assume that every other name is a machine or a guest.
    package init(_ bytes: [UInt8], path: String, roster: AccessRoster?) throws(ConfigErrors) {
        var reader = PolicyReader(roster: roster)
        do throws(ConfigError) {
            reader.read(try Self.document(in: bytes, path: path))
        } catch {
            throw ConfigErrors([error])
        }
        try Self.require(reader.problems)
        (policy, resolvedNames) = (reader.policy, reader.resolvedNames)
        do throws(PolicyProblem) {
            content = try policy.encoded()
        } catch {
            throw ConfigErrors([
                ConfigError(path: path, message: "the policy is too large", fix: "\(error)")
            ])
        }
        let explainer = AccessExplainer(AccessEvaluator(content: content), roster: reader.roster)
        let failures = reader.tests.flatMap { $0.failures(explainer) }
        // A warning, such as one about a misspelled name, often explains the failure.
        try Self.require(failures.isEmpty ? [] : failures + reader.warnings)
        self.explainer = explainer
        passedTests = reader.tests.reduce(0) { $0 + $1.allow.count + $1.deny.count }
        warnings = Array(reader.warnings.prefix(Self.problemLimit))
    }

    private static func require(_ problems: [ConfigError]) throws(ConfigErrors) {
        guard !problems.isEmpty else { return }
        throw ConfigErrors(
            Array(problems.sorted { $0.line ?? 0 < $1.line ?? 0 }.prefix(problemLimit)))
    }

    private static func document(in bytes: [UInt8], path: String) throws(ConfigError) -> YAMLValue {
        guard bytes.count <= sizeLimit else {
            throw ConfigError(
                path: path, message: "the file is larger than 1 MiB", fix: "specify a policy file")
        }
        let saved: String
        do { saved = try savedText(bytes) } catch {
            throw ConfigError(
                path: path, line: error.line, message: "the line is not UTF-8 text",
                fix: "save the file as UTF-8")
        }
        // Text that was pasted from a Markdown page may include its code fences.
        let text =
            saved
            .split(separator: "\n", omittingEmptySubsequences: false)
            .map { $0.hasPrefix("```") ? "" : $0 }.joined(separator: "\n")
        let documents = try readYAMLDocuments(text, file: path).filter { $0.content != .null }
        if let second = documents.dropFirst().first {
            throw second.location.problem(
                "the file has a second document", fix: "remove the --- line above it")
        }
        guard let document = documents.first else {
            throw ConfigError(
                path: path, message: "the file is empty",
                fix: "add rules, or run `edgevpn-swift access remove` to allow all traffic")
        }
        return document
    }
}

/// An item of the `tests` section.
struct PolicyTest: Sendable {
    enum End: Sendable {
        case selector(AccessSelector)
        /// An IP address, a prefix, or a guest that the policy does not list.
        case other(String)
    }

    let location: YAMLLocation
    let from: [End]
    let to: [End]
    let allow: [AccessService]
    let deny: [AccessService]

    func failures(_ explainer: AccessExplainer) -> [ConfigError] {
        func parties(_ end: End) -> [AccessExplainer.Party] {
            switch end {
            case .selector(let selector): explainer.parties(of: selector)
            case .other(let name): (try? explainer.parties(named: name)) ?? []
            }
        }
        let (sources, destinations) = (from.flatMap(parties), to.flatMap(parties))
        let missing = allow.map { explainer.explain(from: sources, to: destinations, $0) }
            .filter { !$0.isAllowed }
            .map {
                location.problem("test failed: \($0.text)", fix: "add a rule, or correct the test")
            }
        return missing
            + deny.compactMap { explainer.firstAllowed(from: sources, to: destinations, $0) }
            .map { location.problem("test failed: \($0)", fix: "correct the policy or the test") }
    }
}
