import LinuxIO
import Testing

@Suite("Kernel versions")
struct KernelVersionTests {
    @Test(
        "Only kernels that have the fix get coalesced overlay datagrams",
        arguments: [
            ("6.8.4-arch1-1\n", "", false), ("6.8.5", "", true), ("6.6.25-0-lts", "", false),
            ("6.6.26+rpt-rpi-v8", "", true), ("6.7.12", "", false), ("6.12.0", "", true),
            ("7.0", "", true), ("5.14.0-503.el9.x86_64", "", false), ("", "", false),
            ("6.8.0-31-generic", "Ubuntu 6.8.0-31.31-generic 6.8.1\n", false),
            ("6.8.0-51-generic", "Ubuntu 6.8.0-51.52-generic 6.8.12\n", true),
        ])
    func overlays(release: String, signature: String, isSafe: Bool) {
        #expect(
            KernelVersion(release: release, signature: signature).deliversCoalescedOverlays
                == isSafe)
    }
}
