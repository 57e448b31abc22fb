/// Moves a write command's values after `--` if one starts with a dash, so that it is not parsed as
/// an option. One ACME challenge in 64 starts with a dash.
func protectingDashedValues(_ arguments: [String]) -> [String] {
    let writers = ["add", "rm", "remove", "delete"].map { ["dns", $0] } + [["ledger", "put"]]
    guard let command = writers.first(where: { arguments.starts(with: $0) }),
        !arguments.contains("--")
    else { return arguments }
    var options: [String] = []
    var values: [String] = []
    var rest = arguments.dropFirst(command.count)
    while let word = rest.popFirst() {
        guard word == "-h" || word.hasPrefix("--") else {
            values.append(word)
            continue
        }
        options.append(word)
        if ["--api", "--ttl"].contains(word), let value = rest.popFirst() { options.append(value) }
    }
    guard values.contains(where: { $0.hasPrefix("-") && $0 != "-" }) else { return arguments }
    return command + options + ["--"] + values
}
