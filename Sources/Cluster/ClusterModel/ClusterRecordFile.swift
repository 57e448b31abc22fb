import NetAddress

/// The file in which the root helper records this machine's part in the cluster, as `key=value` lines.
package enum ClusterRecordFile {
    package static let name: String = "record"

    package static func path(inStateDirectory directory: String) -> String {
        "\(directory)/cluster/\(name)"
    }

    package static func fields(in text: String) -> [Substring: Substring] {
        var fields: [Substring: Substring] = [:]
        for line in text.split(separator: "\n") {
            guard let equals = line.firstIndex(of: "=") else { continue }
            fields[line[..<equals]] = line[line.index(after: equals)...]
        }
        return fields
    }

    package static func address(in fields: [Substring: Substring]) -> IPAddress? {
        fields["address"].flatMap { IPAddress(String($0)) }
    }
}
