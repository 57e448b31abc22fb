import NetAddress

/// Normalizes how an operator refers to a machine. A DNS name in `zone` becomes a hostname, and an
/// address gets its usual spelling.
package func canonicalMachineName(_ text: String, zone: String?) -> String {
    if let address = IPAddress(text) { return address.unmapped.description }
    let name = text.lowercased()
    let labels = name.split(separator: ".")
    guard let host = labels.first, labels.dropFirst().joined(separator: ".") == zone?.lowercased()
    else { return name }
    return String(host)
}

/// A hostname with the first digits of a node ID, such as `web-1a67c0`.
///
/// A node gives such a name to a member whose hostname another one has. Its advice may be followed on
/// a machine that knows only one of the two.
package struct QualifiedHostname: Sendable {
    package let hostname: String
    package let digits: String

    /// - Parameter name: in lowercase.
    package init?(_ name: String) {
        guard let dash = name.lastIndex(of: "-") else { return nil }
        hostname = String(name[..<dash])
        digits = String(name[dash...].dropFirst())
        guard digits.count >= 6, digits.allSatisfy(\.isHexDigit) else { return nil }
    }
}
