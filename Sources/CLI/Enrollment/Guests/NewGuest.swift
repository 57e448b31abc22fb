import JSONCoding
import Cryptography
import Glibc
import HTTPAPI
import LinuxIO
import MeshBase
import Operations
import ProcessSupport

/// Generates a guest's key, adds the guest and prints its configuration once. The private key is
/// written only to the terminal or the file.
package struct NewGuest {
    private let name: String
    /// `nil` for standard output.
    private let file: String?
    private let allowExit: Bool
    private let endpoint: GuestEndpoint

    package init(name: String, file: String?, allowExit: Bool, endpoint: GuestEndpoint) {
        self.name = name
        self.file = file
        self.allowExit = allowExit
        self.endpoint = endpoint
    }

    /// The output of `guest add --json`.
    private struct Output: Encodable {
        let guest: GuestModel
        /// The WireGuard configuration with the private key; absent if it was written to `file`.
        let configuration: String?
        let file: String?
        let notes: [String]
    }

    package func add(through node: APIClient, printsJSON: Bool = false) async throws {
        // Validate the options before changing anything.
        try endpoint.check()
        let target = try file.map(openNewFile)
        var isWritten = false
        defer {
            if let target { close(target) }
            if let file, !isWritten { unlink(file) }
        }
        let key = StaticPrivateKey(SecretBytes(SystemRandom.bytes32()))
        let access = try await node.ask(
            AddGuest(name: name, publicKey: key.publicKey, allowExit: allowExit))
        let configuration = GuestConfiguration(access, endpoint: try endpoint.value(for: access))
        var secret = key.secret.exposedCopy()
        defer { zeroize(&secret) }
        let text = configuration.text(privateKey: secret.base64)
        if let target, let file {
            write(bytes: Array(text.utf8), to: target)
            guard fsync(target) == 0 else {
                throw CommandFailure.operating(
                    "\(file) cannot be written: \(String(cString: strerror(errno)))",
                    fix:
                        "run `edgevpn-swift guest remove \(access.guest.name)`, then try "
                        + "again with a file on another disk")
            }
            isWritten = true
        }
        if printsJSON {
            let output = Output(
                guest: access.guest, configuration: file == nil ? text : nil, file: file,
                notes: notes(access))
            return writeLine(String(decoding: try encodeJSON(output, pretty: true), as: UTF8.self))
        }
        if let file {
            printError("added the guest \(access.guest.name); its configuration is in \(file)")
        } else {
            write(bytes: Array(text.utf8), to: STDOUT_FILENO)
            if isatty(STDOUT_FILENO) == 1 { showPicture(configuration, secret.base64) }
        }
        for note in notes(access) { printError("note: \(note.printable)") }
    }

    private func showPicture(_ configuration: GuestConfiguration, _ secret: String) {
        if let picture = TerminalQRCode(configuration.shortText(privateKey: secret), .large) {
            write(bytes: Array("\n\(picture.text)".utf8), to: STDOUT_FILENO)
            printError(
                "scan the QR code with the WireGuard app; the private key is shown only once")
        } else {
            printError(
                "the configuration is too long for a QR code in a terminal; copy the text above")
        }
    }

    private func notes(_ access: GuestAccessModel) -> [String] {
        var notes: [String] = []
        if endpoint.endpoint == nil, access.isLocal {
            let port = access.endpoints.first?.split(separator: ":").last.map(String.init)
            notes.append(
                "\(access.endpoints.first ?? "this machine") is reachable only from its "
                    + "local network; for remote access, forward UDP port \(port ?? "") on your "
                    + "router to this machine and pass the router's public name with `--endpoint "
                    + "NAME`")
        }
        return notes
    }
}
