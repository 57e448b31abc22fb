import Configuration
import HTTPAPI
import MeshBase

/// Changes and reports the options of a running node. A change that throws has changed nothing.
package protocol SettingsManager: Sendable {
    func change(_ change: OptionChange) async throws(APIError) -> ConfigChangeModel
    /// Applies a change, or for `nil` the files, and reverts that unless `author` confirms it in time.
    func attempt(_ change: OptionChange?, by author: NodeID) async throws(APIError)
        -> ConfigChangeModel
    func confirm(_ change: OptionChange?, by author: NodeID) async throws(APIError)
    func follow(policy values: [String: [String]]) async
    func reload() async throws(APIError) -> ConfigChangeModel
    func check() async -> ConfigCheckModel
    func show() async -> ConfigModel
    /// Why some of the configuration on disk is not in effect.
    var warning: Diagnostic? { get async }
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
                .invalid, "the request changes no option", fix: "send set, unset or unsetAll")
        }
        guard let author = node.caller else {
            return try await node.settingsManager().change(change)
        }
        // A value that waits for a restart cannot be confirmed.
        guard change.isLive else {
            throw APIError(
                .refused, "another machine can change only options that apply without a restart",
                fix: "run `edgevpn-swift set` on the machine itself")
        }
        return try await node.settingsManager().attempt(change, by: author)
    }
}

/// Rereads the configuration files, and applies the live options.
package struct ReloadConfig: NodeOperation {
    package static let route: Route = "POST /v1/config/reload"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async throws(APIError) -> ConfigChangeModel {
        guard let author = node.caller else { return try await node.settingsManager().reload() }
        return try await node.settingsManager().attempt(nil, by: author)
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

extension OptionChange {
    var isLive: Bool {
        unsetAll != true
            && (Array((self.set ?? [:]).keys) + (unset ?? [])).allSatisfy {
                NodeOption(rawValue: $0)?.isLive == true
            }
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
    fileprivate func settingsManager() throws(APIError) -> any SettingsManager {
        guard let settings else {
            throw APIError(
                .unavailable, "this node does not manage its own configuration",
                fix: "change the options in the application that runs the node")
        }
        return settings
    }
}
