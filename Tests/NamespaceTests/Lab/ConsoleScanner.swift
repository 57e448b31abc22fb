import Foundation

extension LabHost {
    /// Decodes the QR code that a process printed to a console.
    ///
    /// - Parameters:
    ///   - console: a file with the process's output.
    ///   - lines: the maximum height of the code.
    func scan(_ console: String, lines: Int) async throws -> String {
        let program = try lab.file("scan-\(UUID().uuidString.prefix(8)).py", scanner)
        return try await run(["/usr/bin/python3", program, console, "\(lines)"])
            .trimmingCharacters(in: .whitespacesAndNewlines)
    }
}

/// Renders the terminal output as an image and scans it.
private let scanner = """
    import re, sys
    from pyzbar.pyzbar import decode
    text = open(sys.argv[1], encoding="utf-8").read()
    rows = [re.sub(r"\\x1b\\[[0-9;]*m", "", line).rstrip("\\r") for line in text.split("\\n")
            if "38;5;16;48;5;231" in line]
    assert rows and all(len(row) <= 80 for row in rows) and len(rows) <= int(sys.argv[2]), rows
    scale, pixels = 6, bytearray()
    for row in rows:
        for dark in ("\\u2588\\u2580", "\\u2588\\u2584"):
            line = b"".join((b"\\x00" if c in dark else b"\\xff") * scale for c in row)
            pixels += line * scale
    size = (len(rows[0]) * scale, 2 * len(rows) * scale)
    print(decode((bytes(pixels), *size))[0].data.decode())
    """
