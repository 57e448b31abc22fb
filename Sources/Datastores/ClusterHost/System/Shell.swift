/// Returns `command`, wrapped in a shell that exports the variables in `file`, if that file exists.
/// The variables stay out of the argument list.
func withVariables(from file: String, _ command: [String]) -> [String] {
    guard fileExists(file) else { return command }
    return ["/bin/sh", "-c", #"set -a; . "$0"; exec "$@""#, file] + command
}
