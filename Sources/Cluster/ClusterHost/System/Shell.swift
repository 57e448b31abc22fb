/// Quotes `word` so that a POSIX shell reads it as one literal word.
func shellQuoted(_ word: String) -> String {
    "'" + word.unicodeScalars.map { $0 == "'" ? #"'\''"# : String($0) }.joined() + "'"
}

/// Returns `command`, wrapped in a shell that exports the variables in `file`, if that file exists.
/// The variables stay out of the argument list.
func withVariables(from file: String, _ command: [String]) -> [String] {
    guard fileExists(file) else { return command }
    return ["/bin/sh", "-c", #"set -a; . "$0"; exec "$@""#, file] + command
}
