import MeshBase
import ProcessSupport

/// Writes the Prometheus text format, version 0.0.4.
package struct MetricsText {
    package private(set) var text = ""
    private var name = ""

    enum Kind: String {
        case counter, gauge
    }

    /// Starts a metric family. The samples that follow belong to it.
    mutating func begin(_ name: String, _ kind: Kind, _ help: String) {
        self.name = name
        text += "# HELP \(name) \(help)\n# TYPE \(name) \(kind.rawValue)\n"
    }

    /// Adds a sample, unless its value is unknown.
    mutating func add(
        _ value: (some Numeric & CustomStringConvertible)?,
        _ labels: KeyValuePairs<String, String> = [:]
    ) {
        guard let value else { return }
        let pairs = labels.map { "\($0.key)=\"\(Self.escaped($0.value))\"" }
        text += name + (pairs.isEmpty ? "" : "{\(pairs.joined(separator: ","))}") + " \(value)\n"
    }

    mutating func add(flag: Bool?, _ labels: KeyValuePairs<String, String> = [:]) {
        add(flag.map { $0 ? 1 : 0 }, labels)
    }

    /// The format allows control characters in a label value, but people read it with curl.
    private static func escaped(_ value: String) -> String {
        value.printable.escaping(["\\": #"\\"#, "\"": #"\""#])
    }
}
