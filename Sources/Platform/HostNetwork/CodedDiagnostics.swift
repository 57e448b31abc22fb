import MeshBase

/// Carries findings about this machine from the root helper to the node.
///
/// The host's remedies need only three kinds of action. Any other kind arrives as its text.
@propertyWrapper package struct CodedDiagnostics: Codable, Hashable, Sendable {
    package var wrappedValue: [Diagnostic]

    package init(wrappedValue: [Diagnostic]) { self.wrappedValue = wrappedValue }

    package init(from decoder: any Decoder) throws {
        wrappedValue = try [Record](from: decoder).map(\.diagnostic)
    }

    package func encode(to encoder: any Encoder) throws {
        try wrappedValue.map(Record.init).encode(to: encoder)
    }
}

private struct Record: Codable {
    struct Step: Codable {
        let condition: String?
        let actions: [Action]
    }

    enum Action: Codable {
        case shell(String)
        case restartNode
        case manual(String)

        init(_ action: Remedy.Action) {
            self =
                switch action {
                case .shell(let line, .thisMachine): .shell(line)
                case .restartNode(.thisMachine): .restartNode
                default: .manual(Remedy(action).text)
                }
        }

        var original: Remedy.Action {
            switch self {
            case .shell(let line): .shell(line)
            case .restartNode: .restartNode()
            case .manual(let text): .manual(text)
            }
        }
    }

    private static let levels: [Diagnostic.Level] = [
        .good, .detail, .note, .starting, .waiting, .problem, .outage,
    ]

    let code: String
    let section: String
    let level: String
    let text: String
    let steps: [Step]

    init(_ finding: Diagnostic) {
        code = finding.code
        section = finding.section
        level = "\(finding.level)"
        text = finding.text
        steps = finding.remedy.steps.map {
            Step(condition: $0.condition, actions: ([$0.action] + $0.followUps).map(Action.init))
        }
    }

    var diagnostic: Diagnostic {
        var remedy = Remedy()
        for step in steps {
            guard let first = step.actions.first else { continue }
            remedy = step.actions.dropFirst().map(\.original)
                .reduce(remedy.or(first.original, step.condition)) { $0.then($1) }
        }
        return Diagnostic(
            code: code, section: section, level: Self.levels.first { "\($0)" == level } ?? .problem,
            text: text, remedy: remedy)
    }
}
