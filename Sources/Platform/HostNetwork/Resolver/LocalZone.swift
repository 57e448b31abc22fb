import Glibc
import LinuxIO
import NetAddress
import Storage

/// The domains that one node on this machine resolves, and its addresses.
///
/// resolv.conf cannot select a server by domain. On a machine in several meshes it therefore lists
/// one node, which forwards the other nodes' domains to them. Each node publishes a file for that.
package struct LocalZone: Hashable, Sendable {
    package let interface: String
    package let zone: String
    /// Reverse zones, and suffixes of accepted subnets.
    package let domains: [String]
    package let servers: [IPAddress]

    private static let directory: String = RunDirectory.file("zones")

    package init(interface: String, zone: String, domains: [String], servers: [IPAddress]) {
        self.interface = interface
        self.zone = zone
        self.domains = domains
        self.servers = servers
    }

    /// Ignores unknown lines, which a later release may add.
    package init?(interface: String, text: String) {
        let lines = text.split(separator: "\n").map { $0.split(separator: " ").map(String.init) }
        func values(_ key: String) -> [String] {
            lines.filter { $0.first == key }.flatMap { $0.dropFirst() }
        }
        guard let zone = values("zone").first else { return nil }
        self.init(
            interface: interface, zone: zone, domains: values("domains"),
            servers: values("servers").compactMap { IPAddress($0) })
    }

    package var text: String {
        """
        zone \(zone)
        servers \(servers.map(\.description).joined(separator: " "))
        domains \(domains.joined(separator: " "))

        """
    }

    /// The zones of this network namespace, including those of killed nodes. Needs no privileges.
    package static var all: [LocalZone] {
        SystemFile.names(in: directory).sorted().compactMap { name in
            SystemFile.text("\(directory)/\(name)").flatMap { LocalZone(interface: name, text: $0) }
        }
    }

    func publish() throws(SystemCallError) {
        let file = "\(Self.directory)/\(interface)"
        guard SystemFile.text(file) != text else { return }
        for path in [RunDirectory.path, Self.directory] { try SystemFile.makeDirectory(path) }
        // The other nodes read it without privileges.
        chmod(Self.directory, 0o755)
        RunDirectory.allowEntering()
        // Inside the directory, the draft would count as a zone.
        let draft = "\(Self.directory).\(interface).new"
        try FileReplacement(of: file, mode: .exactly(0o644), sync: .skipped, draft: draft).write(
            text)
    }

    static func remove(interface: String) {
        if unlink("\(directory)/\(interface)") == 0 { rmdir(directory) }
    }
}
