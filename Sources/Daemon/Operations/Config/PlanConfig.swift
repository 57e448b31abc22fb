import JSONCoding
import Configuration
import HTTPAPI
import MeshNode
import Runtime

/// Shows what ``ChangeConfig`` would do, or without a body ``ReloadConfig``. It changes nothing.
package struct PlanConfig: NodeOperation {
    package static let route: Route = "POST /v1/config/plan"

    private let change: OptionChange?

    package init(change: OptionChange?) { self.change = change }

    package init(_ arguments: Arguments) throws(APIError) {
        change = arguments.body.isEmpty ? nil : try arguments.decodeBody(as: OptionChange.self)
    }

    package var arguments: Arguments {
        get throws { Arguments(body: try change.map { try encodeJSON($0) } ?? []) }
    }

    package func perform(on node: RunningNode) async throws(APIError) -> ConfigPlanModel {
        if let change { try node.authorize(change) }
        let (before, after) = try await node.settingsManager().preview(change)
        let changes = before.differences(from: after).map {
            ConfigPlanModel.Change(
                option: $0.rawValue, before: before.settings[$0]?.shownValues,
                after: after.settings[$0]?.shownValues)
        }
        let problems = await node.runtime.read {
            OptionReview(from: before.options, to: after.options, on: $0).problems
        }
        return ConfigPlanModel(changes: changes, problems: problems)
    }
}

/// What a change of options would do on one machine.
package struct ConfigPlanModel: Codable, Hashable, Sendable {
    package struct Change: Codable, Hashable, Sendable {
        package let option: String
        /// Each is absent for the default.
        package let before: [String]?
        package let after: [String]?

        package init(option: String, before: [String]?, after: [String]?) {
            (self.option, self.before, self.after) = (option, before, after)
        }

        package var text: String {
            let values = [before, after].map {
                $0.map { $0.isEmpty ? "none" : $0.joined(separator: ", ") } ?? "(default)"
            }
            return "\(option) \(values.joined(separator: " -> "))"
        }
    }

    package struct Problem: Codable, Hashable, Sendable {
        package let text: String
        package let fix: String
        /// Whether the value cannot work, so that `--on` applies it only with `--force`.
        package let requiresForce: Bool

        package init(_ text: String, fix: String, requiresForce: Bool = false) {
            (self.text, self.fix, self.requiresForce) = (text, fix, requiresForce)
        }
    }

    package let changes: [Change]
    /// The problems that the machine does not have yet.
    package var problems: [Problem]

    package init(changes: [Change], problems: [Problem]) {
        (self.changes, self.problems) = (changes, problems)
    }
}
