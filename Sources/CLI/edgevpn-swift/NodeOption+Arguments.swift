import ArgumentParser
import Configuration

// Creates the command-line options of `up` from their NodeOption definitions.

extension NodeOption {
    /// The parser creates every option several times.
    private static let descriptions: [NodeOption: String] = Dictionary(
        uniqueKeysWithValues: allCases.map { ($0, $0.description(listing: nil)) })

    /// - Parameter choices: accepted values to insert into the help.
    fileprivate func argumentHelp(choices: String? = nil) -> ArgumentHelp {
        guard !help.isEmpty else { return .hidden }
        let cached = choices == nil ? Self.descriptions[self] : nil
        return ArgumentHelp(cached ?? description(listing: choices), valueName: valueName)
    }

    fileprivate var flagName: NameSpecification { .customLong(rawValue) }

    fileprivate func setting(_ text: String) -> Setting {
        Setting(option: self, values: [text], source: .flag, path: flag)
    }
}

extension Option where Value == Setting? {
    init(_ option: NodeOption, choices: String? = nil) {
        self.init(
            name: option.flagName, help: option.argumentHelp(choices: choices),
            transform: option.setting)
    }
}

extension Option where Value == [Setting] {
    init(
        wrappedValue: [Setting], _ option: NodeOption, parsing: ArrayParsingStrategy = .singleValue
    ) {
        self.init(
            wrappedValue: wrappedValue, name: option.flagName, parsing: parsing,
            help: option.argumentHelp(), transform: option.setting)
    }
}

extension Flag where Value == Bool? {
    init(_ option: NodeOption) {
        self.init(
            name: option.flagName, inversion: .prefixedNo, help: option.argumentHelp())
    }
}
