/// The kind of system that a Kairos machine booted.
package enum BootKind: Hashable, Sendable {
    /// The installed system, or any system that is not Kairos.
    case installed
    /// The recovery system.
    case recovery
    /// An installation medium or a network boot.
    case live

    /// - Parameters:
    ///   - commandLine: the kernel command line, /proc/cmdline.
    ///   - loaderEntry: the boot loader entry of a signed unified kernel image; `nil` if the system
    ///     did not boot from a disk.
    package init(commandLine: String, loaderEntry: String? = nil) {
        let words = commandLine.split(whereSeparator: \.isWhitespace)
        func containsAny(_ marks: String...) -> Bool { marks.contains { commandLine.contains($0) } }
        // Follows the rules of kairos-sdk's `state.detectBoot`, in the same order.
        if words.contains(where: {
            $0 == "kairos.ram" || $0.hasPrefix("kairos.ram.") || $0.hasPrefix("kairos.ram=")
        }) {
            self = .installed
        } else if containsAny("rd.immucore.uki") {
            guard let loaderEntry else {
                self = .live
                return
            }
            let isRepair = ["recovery", "statereset"].contains { loaderEntry.hasPrefix($0) }
            self = isRepair ? .recovery : .installed
        } else if containsAny("kairos.reset") {
            self = .recovery
        } else if containsAny("COS_ACTIVE", "COS_PASSIVE") {
            self = .installed
        } else if containsAny("COS_RECOVERY", "COS_SYSTEM", "recovery-mode") {
            self = .recovery
        } else {
            self = containsAny("live:LABEL", "live:CDLABEL", "netboot") ? .live : .installed
        }
    }
}
