/// What a machine with Kairos has started from.
package enum BootKind: Hashable, Sendable {
    /// The system that is meant to run here; also any system that is not Kairos.
    case installed
    /// The system for repairs.
    case recovery
    /// An installation medium, or the network.
    case live

    /// - Parameters:
    ///   - commandLine: the kernel's, /proc/cmdline.
    ///   - loaderEntry: what the boot loader started, where the system is one signed file; `nil` when it came
    ///     from no disk.
    package init(commandLine: String, loaderEntry: String? = nil) {
        let words = commandLine.split(whereSeparator: \.isWhitespace)
        func says(_ marks: String...) -> Bool { marks.contains { commandLine.contains($0) } }
        // The rules of kairos-sdk, `state.detectBoot`, in its order.
        if words.contains(where: {
            $0 == "kairos.ram" || $0.hasPrefix("kairos.ram.") || $0.hasPrefix("kairos.ram=")
        }) {
            self = .installed
        } else if says("rd.immucore.uki") {
            guard let loaderEntry else {
                self = .live
                return
            }
            let isRepair = ["recovery", "statereset"].contains { loaderEntry.hasPrefix($0) }
            self = isRepair ? .recovery : .installed
        } else if says("kairos.reset") {
            self = .recovery
        } else if says("COS_ACTIVE", "COS_PASSIVE") {
            self = .installed
        } else if says("COS_RECOVERY", "COS_SYSTEM", "recovery-mode") {
            self = .recovery
        } else {
            self = says("live:LABEL", "live:CDLABEL", "netboot") ? .live : .installed
        }
    }
}
