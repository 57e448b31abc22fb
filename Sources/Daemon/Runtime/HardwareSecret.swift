import Cryptography
import Glibc
import LinuxIO
import MeshBase

/// Derives the secret with which a reinstalled machine proves that it is the same hardware.
///
/// An identifier counts only if it is particular to this machine and other members cannot read it.
/// Without one there is no secret, and replacing the machine takes a command.
package enum HardwareSecret {
    private static let uuidFile: String = "/sys/class/dmi/id/product_uuid"
    private static let serialFiles: [String] = [
        "/sys/class/dmi/id/product_serial", "/sys/class/dmi/id/board_serial",
        "/sys/firmware/devicetree/base/serial-number",
    ]
    /// Parts of the values that vendors leave in their firmware.
    private static let placeholders: [String] = ["serial", "1234567", "000700080009"]
    /// Any member can test guesses against the public key. Zeros are padding, and do not count.
    private static let minimumLength: Int = 12

    /// Reads the identifiers, which takes root.
    ///
    /// - Parameter isUUIDPublic: whether a kubelet publishes the DMI UUID in its Node.
    package static func current(isUUIDPublic: Bool) -> Bytes32? {
        derive(
            uuid: identifier(in: uuidFile), serials: serialFiles.compactMap(identifier),
            macAddresses: SystemFile.names(in: "/sys/class/net").compactMap {
                SystemFile.text("/sys/class/net/\($0)/address")
            }, isUUIDPublic: isUUIDPublic)
    }

    package static func derive(
        uuid: String?, serials: [String], macAddresses: [String], isUUIDPublic: Bool
    ) -> Bytes32? {
        let identifiers = ([uuid ?? ""] + serials).map(normalized).filter(isParticular)
        // Boards derive a MAC address from their serial number, and hypervisors a serial number from
        // the UUID, whose first half they may reorder.
        var known = macAddresses.map { String(normalized($0).suffix(6)) }
        if isUUIDPublic, let uuid { known.append(String(normalized(uuid).suffix(16))) }
        known.removeAll { $0.allSatisfy { $0 == "0" } }
        let secrets = Set(identifiers).filter { identifier in
            !known.contains { identifier.hasSuffix($0) }
        }
        guard secrets.joined().count(where: { $0 != "0" }) >= minimumLength else { return nil }
        return sha256(Array(identifiers.joined(separator: "\n").utf8))
    }

    /// All containers of a host see its identifiers, unless their runtime mounts others over them.
    private static func identifier(in path: String) -> String? {
        // Only the initial network namespace has this setting.
        let isHost = access("/proc/sys/net/core/netdev_max_backlog", F_OK) == 0
        var (file, sysfs) = (stat(), stat())
        guard stat(path, &file) == 0, stat("/sys", &sysfs) == 0,
            isHost || file.st_dev != sysfs.st_dev
        else { return nil }
        return SystemFile.text(path)
    }

    private static func normalized(_ text: String) -> String {
        text.lowercased().filter { $0.isLetter || $0.isNumber }
    }

    private static func isParticular(_ identifier: String) -> Bool {
        identifier.count >= 7 && Set(identifier).count >= 5
            && identifier.contains(where: \.isNumber)
            && !placeholders.contains { identifier.firstRange(of: $0) != nil }
    }
}
