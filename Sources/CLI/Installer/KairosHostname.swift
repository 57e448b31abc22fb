import ClusterHost
import Configuration
import Cryptography
import Glibc
import LinuxIO
import MeshBase
import ProcessSupport
import Runtime

/// Keeps a machine's mesh hostname through a Kairos reset.
///
/// Kairos' default hostname and its examples contain the start of the machine ID, which a reset
/// regenerates. A node replaces its previous installation only if both request the same hostname.
struct KairosHostname {
    /// A reset keeps /oem.
    private static let path: String = "/oem/.edgevpn-hostname"
    /// Kairos uses four digits. Fewer could appear in any hostname.
    private static let machineIDLengths: ClosedRange<Int> = 4...32

    /// Derived from the hardware secret, so that a copy of the disk does not request the same name.
    private let hardware: String
    private let machineID: String
    private let name: String

    /// Returns the hostname from before a reset. If none applies, saves the current one.
    ///
    /// Without a hardware secret, the previous installation keeps its name, so nothing is saved.
    static func restore(isUUIDPublic: Bool) throws(HostFailure) -> String? {
        guard access("/oem", F_OK) == 0,
            let secret = HardwareSecret.current(isUUIDPublic: isUUIDPublic),
            let machineID = SystemFile.text("/etc/machine-id")?.split(separator: "\n").first,
            let defaults = try? DaemonOptions.resolve(
                ConfigSources(flags: [:]), machineHostname: machineHostname(), datastores: [])
        else { return nil }
        let current = KairosHostname(
            hardware: sha256(Array("edgevpn-swift hostname".utf8) + secret.bytes).bytes.hex,
            machineID: String(machineID), name: defaults.hostname)
        if let saved, saved.name != current.name, saved.becomes(current) { return saved.name }
        try updateFile(path, Array(current.text.utf8))
        return nil
    }

    private static var saved: KairosHostname? {
        let lines = (SystemFile.text(path) ?? "").split(separator: "\n").map(String.init)
        guard lines.count == 3 else { return nil }
        return KairosHostname(hardware: lines[0], machineID: lines[1], name: lines[2])
    }

    private var text: String { "\(hardware)\n\(machineID)\n\(name)\n" }

    /// Whether `other` is the same hardware, and only its machine ID makes its hostname differ.
    private func becomes(_ other: KairosHostname) -> Bool {
        hardware == other.hardware
            && Self.machineIDLengths.contains { length in
                name.replacing(machineID.prefix(length), with: other.machineID.prefix(length))
                    == other.name
            }
    }
}
