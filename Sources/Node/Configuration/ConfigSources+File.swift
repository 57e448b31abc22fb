extension ConfigSources {
    /// Returns the options that a configuration file sets.
    ///
    /// - Parameter path: used in error messages.
    package static func options(
        inFile text: String, path: String
    ) throws(ConfigErrors) -> [NodeOption: [String]] {
        var problems: [ConfigError] = []
        let settings = ConfigSources(file: (path, text)).settings(&problems)
        guard problems.isEmpty else { throw ConfigErrors(problems) }
        return settings.mapValues(\.values)
    }
}
