import CQRCode

/// A QR code (ISO/IEC 18004) for consoles: two modules above each other are one character.
struct QRPicture {
    private let size: Int
    /// Row by row; `true` is dark.
    private let modules: [Bool]

    /// Light modules around the code, as scanners want them.
    private static let margin = 4
    /// How large a code may become, as QR codes count: 17 modules a side and 4 for each.
    struct Size {
        fileprivate let version: Int32

        /// 33 lines for a console.
        static let usual = Size(version: 10)
        /// All that fits 80 columns with its margin; 39 lines, and 425 bytes of text.
        static let large = Size(version: 13)

        /// Bytes that the library needs.
        fileprivate var bufferCount: Int {
            let side = 17 + 4 * Int(version)
            return (side * side + 7) / 8 + 1
        }
    }

    /// Black on white in the fixed part of the 256 colours, which no theme changes; before it the plain colours, for
    /// consoles that do not know that part.
    private static let colours = "\u{1B}[0;30;47m\u{1B}[38;5;16;48;5;231m"

    /// - Parameter text: capital letters and figures take the least room.
    /// - Returns: `nil` when the text is too long for a console.
    init?(_ text: String, _ limit: Size = .usual) {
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

    /// The lines, each with its colours and its end.
    var text: String {
        let edge = -QRPicture.margin
        let end = size + QRPicture.margin
        return stride(from: edge, to: end, by: 2).map { y in
            let line = (edge..<end).map { x in
                switch (isDark(x, y), isDark(x, y + 1)) {
                case (true, true): "\u{2588}"
                case (true, false): "\u{2580}"
                case (false, true): "\u{2584}"
                case (false, false): " "
                }
            }
            return "\(QRPicture.colours)\(line.joined())\u{1B}[0m\n"
        }.joined()
    }

    /// Outside of the code everything is light.
    private func isDark(_ x: Int, _ y: Int) -> Bool {
        let inside = 0..<size
        return inside.contains(x) && inside.contains(y) && modules[y * size + x]
    }
}
