extension ConfigSources {
    /// Returns the options that a configuration file sets.
    ///
    /// - Parameter path: used in error messages.
    package static func options(
        inFile text: String, path: String
    ) throws(ConfigProblems) -> [NodeOption: [String]] {
        var problems: [ConfigProblem] = []
        let settings = ConfigSources(file: (path, text)).settings(&problems)
        guard problems.isEmpty else { throw ConfigProblems(problems) }
        return settings.mapValues(\.values)
    }
}
