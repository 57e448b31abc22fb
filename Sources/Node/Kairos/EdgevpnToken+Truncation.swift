import MeshNode

extension EdgevpnToken {
    /// The format has no checksum, and every character selects the mesh. A mesh may already run on
    /// such a token, so it stays valid.
    package static let truncationProblem: String =
        "the edgevpn token seems to have lost its end, and then selects a different mesh"
    package static let truncationFix: String = "copy the whole token again"

    private static let defaultLastLine: String = "max_message_size: 20971520"

    /// Whether `text` is an edgevpn token that lacks settings which edgevpn always writes last.
    package static func isTruncated(_ text: String) -> Bool {
        guard let yaml = file(in: text), (try? token(inAnyStyle: text)) != nil else { return false }
        let hasKeys = ["room", "rendezvous", "mdns", "max_message_size"].allSatisfy(yaml.contains)
        let last = yaml.split(separator: "\n").last ?? ""
        return !hasKeys || defaultLastLine.hasPrefix(last) && last != defaultLastLine
    }
}
