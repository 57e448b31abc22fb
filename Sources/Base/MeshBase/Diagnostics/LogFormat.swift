/// How the node writes its log.
package enum LogFormat: String, Hashable, Sendable {
    case text
    /// One object per line.
    case json
}
