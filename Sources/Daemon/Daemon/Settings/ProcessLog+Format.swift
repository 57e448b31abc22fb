import Configuration
import MeshBase
import ProcessSupport

extension ProcessLog {
    /// Selects the format of `up` before its command line is parsed, which can fail.
    package static func selectFormat(from input: ProcessInput) {
        guard input.arguments.first == "up" else { return }
        let option = NodeOption.logFormat
        let words = input.arguments.flatMap { $0.split(separator: "=", maxSplits: 1) }
        let passed = zip(words, words.dropFirst()).filter { $0.0 == option.flag }.map { "\($0.1)" }
        selectFormat(
            from: ConfigSources(
                environment: input.environment, flags: passed.isEmpty ? [:] : [option: passed]))
    }

    /// Selects the format even if other options are invalid, so that their errors have it too.
    package static func selectFormat(from sources: ConfigSources) {
        let chosen = sources.settings[.logFormat]?.values.last
        format = chosen.flatMap { LogFormat(rawValue: $0.lowercased()) } ?? .text
    }
}
