import MeshBase

/// An API error with a human-readable message.
package struct APIError: Error, Hashable, Sendable {
    /// The category of the error, which determines the HTTP status and the exit code.
    package enum Kind: String, Hashable, Sendable, Codable, CaseIterable {
        /// The request is invalid: 400, exit code 2.
        case invalid
        /// The resource does not exist: 404, exit code 2.
        case notFound
        /// The operation would be unsafe: 409, exit code 3.
        case refused
        /// The operation is not possible now: 503, exit code 1.
        case unavailable
    }

    package var kind: Kind
    /// What went wrong, in one sentence.
    package var message: String
    /// How to fix it, in one sentence.
    package var fix: String

    package init(_ kind: Kind, _ message: String, fix: String) {
        self.kind = kind
        self.message = message
        self.fix = fix
    }
}

/// The body of every API error response.
package struct ErrorModel: Codable, Hashable, Sendable {
    /// What went wrong, in one sentence.
    package var error: String
    /// How to fix it, in one sentence.
    package var fix: String
    package var kind: APIError.Kind

    package init(_ failure: APIError) {
        error = failure.message.printableLines.joined(separator: "\n")
        fix = failure.fix.printable
        kind = failure.kind
    }
}
