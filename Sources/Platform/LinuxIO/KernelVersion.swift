import Glibc

/// The kernel.org release that a kernel is based on, for bugs that cannot be probed for.
package struct KernelVersion: Sendable {
    private let numbers: [Int]

    /// - Parameters:
    ///   - release: the output of `uname -r`.
    ///   - signature: Ubuntu's /proc/version_signature, or empty. Its last word has the patch level,
    ///     which is always 0 in Ubuntu's `release`.
    package init(release: String, signature: String) {
        let text = signature.split(whereSeparator: \.isWhitespace).last ?? release[...]
        numbers = text.prefix { $0.isNumber || $0 == "." }.split(separator: ".")
            .compactMap { Int($0) }
    }

    static let running: KernelVersion = KernelVersion(
        release: line(of: "/proc/sys/kernel/osrelease"),
        signature: line(of: "/proc/version_signature"))

    /// Whether coalesced datagrams survive a VXLAN or Geneve interface. An unknown version counts as
    /// affected.
    package var deliversCoalescedOverlays: Bool {
        !numbers.lexicographicallyPrecedes(numbers.starts(with: [6, 6]) ? [6, 6, 26] : [6, 8, 5])
    }

    private static func line(of path: String) -> String {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return "" }
        defer { close(descriptor) }
        var bytes = [UInt8](repeating: 0, count: 256)
        let count = read(descriptor, &bytes, bytes.count)
        return String(decoding: bytes.prefix(max(count, 0)), as: UTF8.self)
    }
}
