import Glibc
import LinuxIO
import NetAddress

/// Registers a plain tunnel's DNS servers with the host's resolver, as wg-quick(8) does.
package enum TunnelDNS {
    private static func record(_ interface: String) -> String { "tun.\(interface)" }

    /// Returns `false` if the host has neither resolvconf nor systemd-resolved.
    package static func register(
        _ servers: [IPAddress], domains: [String], interface: String
    ) throws(ChangeFailure) -> Bool {
        if ChildCommand.find("resolvconf") != nil {
            let lines =
                servers.map { "nameserver \($0)" }
                + (domains.isEmpty ? [] : ["search \(domains.joined(separator: " "))"])
            try runProgram(
                ["resolvconf", "-a", record(interface), "-m", "0", "-x"],
                input: lines.joined(separator: "\n") + "\n")
            return true
        }
        guard ChildCommand.find("resolvectl") != nil, access("/run/systemd/resolve", F_OK) == 0
        else { return false }
        try runProgram(["resolvectl", "dns", interface] + servers.map { "\($0)" })
        try runProgram(["resolvectl", "domain", interface] + (domains.isEmpty ? ["~."] : domains))
        return true
    }

    /// systemd-resolved forgets its settings together with the interface.
    static func unregister(interface: String) {
        try? runProgram(["resolvconf", "-d", record(interface), "-f"])
    }
}
