import CQRCode

/// A QR code (ISO/IEC 18004) for terminals. Each character shows two vertically adjacent modules.
package struct TerminalQRCode {
    private let size: Int
    /// Row by row; `true` is dark.
    private let modules: [Bool]

    /// The quiet zone that scanners require, in modules.
    private static let margin = 4
    /// The maximum QR version. A side has 17 modules, plus 4 per version.
    package struct Size: Sendable {
        fileprivate let version: Int32

        /// 33 lines for a console.
        package static let usual = Size(version: 10)
        /// The largest code that fits 80 columns with its margin: 39 lines, and 425 bytes of text.
        package static let large = Size(version: 13)

        /// The buffer size that the library requires.
        fileprivate var bufferCount: Int {
            let side = 17 + 4 * Int(version)
            return (side * side + 7) / 8 + 1
        }
    }

    /// Black on white from the fixed part of the 256-color palette, which themes do not change. The
    /// basic colors come first, as a fallback.
    private static let colors = "\u{1B}[0;30;47m\u{1B}[38;5;16;48;5;231m"

    /// - Parameter text: uppercase letters and digits encode most compactly.
    /// - Returns: `nil` if the text is too long for a terminal.
    package init?(_ text: String, _ limit: Size = .usual) {
        var scratch = [UInt8](repeating: 0, count: limit.bufferCount)
        var code = scratch
        guard
            qrcodegen_encodeText(
                text, &scratch, &code, qrcodegen_Ecc_LOW, 1, limit.version,
                qrcodegen_Mask_AUTO, true)
        else { return nil }
        let side = qrcodegen_getSize(code)
        size = Int(side)
        modules = (0..<side).flatMap { y in (0..<side).map { qrcodegen_getModule(code, $0, y) } }
    }

    /// The rendered lines, with color codes and newlines.
    package var text: String {
        let edge = -TerminalQRCode.margin
        let end = size + TerminalQRCode.margin
        return stride(from: edge, to: end, by: 2).map { y in
            let line = (edge..<end).map { x in
                switch (isDark(x, y), isDark(x, y + 1)) {
                case (true, true): "\u{2588}"
                case (true, false): "\u{2580}"
                case (false, true): "\u{2584}"
                case (false, false): " "
                }
            }
            return "\(TerminalQRCode.colors)\(line.joined())\u{1B}[0m\n"
        }.joined()
    }

    /// Modules outside the code are light.
    private func isDark(_ x: Int, _ y: Int) -> Bool {
        let inside = 0..<size
        return inside.contains(x) && inside.contains(y) && modules[y * size + x]
    }
}
