/// Why the node did not do what it was asked, in words for a person.
package struct ControlFailure: Error, Hashable, Sendable {
    /// What kind of refusal it is; it decides the HTTP status and the exit code.
    package enum Kind: String, Hashable, Sendable, Codable, CaseIterable {
        /// The request itself is wrong: 400, exit code 2.
        case invalid
        /// Nothing is known by that name: 404, exit code 2.
        case notFound
        /// Doing it would be unsafe: 409, exit code 3.
        case refused
        /// It cannot be done now: 503, exit code 1.
        case unavailable
    }

    package var kind: Kind
    /// One sentence: what is wrong.
    package var message: String
    /// One sentence: what to do about it.
    package var fix: String

    package init(_ kind: Kind, _ message: String, fix: String) {
        self.kind = kind
        self.message = message
        self.fix = fix
    }
}

/// Every error that the API answers.
package struct ErrorModel: Codable, Hashable, Sendable {
    /// One sentence: what is wrong.
    package var error: String
    /// One sentence: what to do about it.
    package var fix: String
    package var kind: ControlFailure.Kind

    package init(_ failure: ControlFailure) {
        error = failure.message
        fix = failure.fix
        kind = failure.kind
    }
}
