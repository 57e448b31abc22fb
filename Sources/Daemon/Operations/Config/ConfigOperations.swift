import JSONCoding
import Configuration
import HTTPAPI
import MeshBase
import MeshNode
import Runtime

/// Changes and reports the options of a running node. A change that throws has changed nothing.
package protocol SettingsManager: Sendable {
    /// Applies a change, or for `nil` the files. A change with an author is reverted unless that
    /// machine confirms it in time.
    func change(_ change: OptionChange?, by author: OptionHistory.Author?) async throws(APIError)
        -> ConfigChangeModel
    func confirm(_ change: OptionChange?, by author: NodeID) async throws(APIError)
    /// Returns what ``change(_:by:)`` would do.
    func preview(_ change: OptionChange?) async throws(APIError) -> (
        before: ResolvedOptions, after: ResolvedOptions
    )
    func check() async -> ConfigCheckModel
    func show() async -> ConfigModel
    /// Why some of the configuration is not in effect, or should be reviewed.
    var findings: [Diagnostic] { get async }
}

/// Stores or removes option values, and applies the live ones.
package struct ChangeConfig: NodeOperation {
    package static let route: Route = "POST /v1/config"

    private let change: OptionChange

    package init(_ change: OptionChange) {
        self.change = change
    }

    package init(_ arguments: Arguments) throws(APIError) {
        change = try arguments.decodeBody(as: OptionChange.self)
    }

    package var arguments: Arguments {
        get throws { Arguments(body: try encodeJSON(change)) }
    }

    package func perform(on node: RunningNode) async throws(APIError) -> ConfigChangeModel {
        guard change != OptionChange() else {
            throw APIError(
                .invalid, "the request changes no option",
                fix: "send set, add, remove, unset or unsetAll")
        }
        try node.authorize(change)
        let warning = try await review(on: node)
        var result = try await node.settingsManager().change(change, by: node.author)
        if let warning { result.notes.append(warning) }
        return result
    }

    /// Returns a warning about a local change. Another machine has seen the problems in its plan.
    private func review(on node: RunningNode) async throws(APIError) -> String? {
        let reviewed: [NodeOption] = [.exitNode, .keepBackups]
        guard node.caller == nil, reviewed.contains(where: { change.set?[$0.rawValue] != nil })
        else {
            return nil
        }
        let (before, after) = try await node.settingsManager().preview(change)
        let review = await node.runtime.read {
            OptionReview(from: before.options, to: after.options, on: $0)
        }
        try review.requireOwnerKey()
        return try review.exitWarning()
    }
}

/// Rereads the configuration files, and applies the live options.
package struct ReloadConfig: NodeOperation {
    package static let route: Route = "POST /v1/config/reload"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async throws(APIError) -> ConfigChangeModel {
        await node.retryFailedWork()
        return try await node.settingsManager().change(nil, by: node.author)
    }
}

/// Keeps the caller's last change. Only nodes send it, with the body of that change.
struct ConfirmConfig: NodeOperation {
    static let path: String = "/v1/config/confirm"
    static let route = Route(stringLiteral: "POST \(path)")

    private let change: OptionChange?

    init(_ arguments: Arguments) throws(APIError) {
        change = arguments.body.isEmpty ? nil : try arguments.decodeBody(as: OptionChange.self)
    }

    func perform(on node: RunningNode) async throws(APIError) -> EmptyAnswer {
        if let author = node.caller { try await node.settingsManager().confirm(change, by: author) }
        return EmptyAnswer()
    }
}

/// Validates the node's configuration files without applying them.
package struct CheckConfig: NodeOperation {
    package static let route: Route = "GET /v1/config/check"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async throws(APIError) -> ConfigCheckModel {
        try await node.settingsManager().check()
    }
}

/// Shows each option's value and origin.
package struct ShowConfig: NodeOperation {
    package static let route: Route = "GET /v1/config"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async throws(APIError) -> ConfigModel {
        try await node.settingsManager().show()
    }
}

extension RunningNode {
    /// The machine that sent the current request; `nil` for a local client.
    var author: OptionHistory.Author? {
        get async {
            guard let caller else { return nil }
            return OptionHistory.Author(
                caller, hostname: await runtime.read { $0.hostnames[caller] } ?? "a member")
        }
    }

    func authorize(_ change: OptionChange) throws(APIError) {
        guard caller != nil, change.options.contains(where: { $0.authority < .remoteCommand })
        else { return }
        if change.unsetAll == true {
            throw APIError(
                .refused, "another machine cannot remove all saved values at once",
                fix: "pass the names of the options")
        }
        throw APIError(
            .refused, "another machine can change only options that apply without a restart",
            fix: "run `edgevpn-swift set` on the machine itself")
    }

    func settingsManager() throws(APIError) -> any SettingsManager {
        guard let settings else {
            throw APIError(
                .unavailable, "this node does not manage its own configuration",
                fix: "change the options in the application that runs the node")
        }
        return settings
    }
}
