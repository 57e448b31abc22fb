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
