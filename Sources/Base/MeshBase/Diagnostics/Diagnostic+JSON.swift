/// The JSON of `doctor`. A decoded remedy is only text, because it comes from another process.
extension Diagnostic: Codable {
    /// In a coder's `userInfo`, selects an unpublished form that keeps every type. Only the node
    /// and its root helper use it, because they are always the same release.
    package static let keepsTypes: [CodingUserInfoKey: any Sendable] =
        CodingUserInfoKey(rawValue: "keepsTypes").map { [$0: true] } ?? [:]

    /// The levels that scripts and metrics depend on.
    package enum PublishedLevel: String, Codable, Hashable, Sendable, CaseIterable {
        case good, note, problem
    }

    private struct Fields: Codable {
        var code: String
        var section: String
        var level: PublishedLevel
        /// `detail`, `starting` or `waiting`, for some notes. A later release may add values.
        var kind: String?
        var text: String
        var fix: String?
        /// The alternatives of which `fix` consists.
        var steps: [RemedyStep]?
    }

    private static let kinds: [String: Level] = [
        "detail": .detail, "starting": .starting, "waiting": .waiting,
    ]

    package var publishedLevel: PublishedLevel {
        switch level {
        case .good: .good
        case .detail, .note, .starting, .waiting: .note
        case .problem, .outage: .problem
        }
    }

    package init(from decoder: any Decoder) throws {
        if Self.keepsTypes.keys.contains(where: decoder.userInfo.keys.contains) {
            var values = try decoder.unkeyedContainer()
            self.init(
                try values.decode(FindingCode.self), try values.decode(Level.self),
                try values.decode(String.self), cause: try values.decode(String.self),
                about: try values.decode(Remedy.Machine?.self),
                remedy: try values.decode(Remedy.self))
            section = try values.decode(String.self)
            streak = try values.decode(Streak.self)
            return
        }
        let fields = try Fields(from: decoder)
        let level: Level =
            switch fields.level {
            case .good: .good
            case .note: fields.kind.flatMap { Self.kinds[$0] } ?? .note
            case .problem: .problem
            }
        let steps = fields.steps ?? fields.fix.map { [RemedyStep(action: $0)] } ?? []
        var remedy = Remedy()
        remedy.steps = steps.map {
            Remedy.Step(condition: $0.condition, action: .manual($0.action))
        }
        self.init(
            code: fields.code, section: fields.section, level: level, text: fields.text,
            remedy: remedy)
    }

    package func encode(to encoder: any Encoder) throws {
        if Self.keepsTypes.keys.contains(where: encoder.userInfo.keys.contains) {
            var container = encoder.unkeyedContainer()
            let values: [any Encodable] = [
                declaration, level, summary, cause, machine, remedy, section, streak,
            ]
            for value in values { try container.encode(value) }
            return
        }
        let shown: Level = level == .note && !needsAttention ? .detail : level
        let steps = remedy.steps.map { RemedyStep(condition: $0.condition, action: $0.text) }
        try Fields(
            code: code, section: section, level: publishedLevel,
            kind: Self.kinds.first { $0.value == shown }?.key, text: text, fix: fix,
            steps: steps.isEmpty ? nil : steps
        ).encode(to: encoder)
    }
}

private struct RemedyStep: Codable {
    var condition: String?
    var action: String
}
