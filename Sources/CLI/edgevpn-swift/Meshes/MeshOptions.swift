import ArgumentParser

/// `--mesh`, on the commands that can run in saved meshes. ``MeshDispatch`` acts on it.
struct MeshOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Run the command in saved meshes (beta): a name, a list separated by commas, a pattern, or all.",
            valueName: "meshes"))
    var mesh: [String] = []
    @OptionGroup var visit: VisitOptions
}

struct VisitOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Wait this long for a saved mesh to respond. (default: 15, or 60 through the public DHT)",
            valueName: "seconds"))
    var meshTimeout: UInt16?

    var timeout: Duration? { meshTimeout.map { .seconds($0) } }
}

private protocol AnyOptionGroup {
    var options: any ParsableArguments { get }
}

extension OptionGroup: AnyOptionGroup {
    fileprivate var options: any ParsableArguments { wrappedValue }
}

extension ParsableArguments {
    /// Finds an option group of a parsed command, at any depth.
    func group<Group: ParsableArguments>(_ type: Group.Type) -> Group? {
        if let match = self as? Group { return match }
        return Mirror(reflecting: self).children.lazy
            .compactMap { ($0.value as? any AnyOptionGroup)?.options.group(type) }.first
    }
}
