import ProcessSupport
import Storage

/// Generates the man page from each command's `--help`.
package enum ManualPage {
    /// - Parameter commands: each subcommand's full name and help.
    package static func text(abstract: String, help: String, commands: [Entry]) -> String {
        return """
            .TH EDGEVPN-SWIFT 1 "" "edgevpn-swift \(productVersion)"
            .SH NAME
            edgevpn-swift \\- \(escaped(abstract))
            .SH SYNOPSIS
            .B edgevpn\\-swift
            .I subcommand
            .RI [ options ]
            .SH DESCRIPTION
            .nf
            \(escaped(help))
            .fi

            """ + commands.map(section).joined()
                + list("EXIT STATUS", exitStatuses) + list("ENVIRONMENT", variables)
                + list("FILES", files) + ".SH \"SEE ALSO\"\n.BR wg (8),\n.BR wg\\-quick (8)\n"
    }

    package typealias Entry = (term: String, text: String)

    private static let exitStatuses: [Entry] = [
        ("0", "Success."),
        ("1", "Operating failure. The message gives the cause and a fix."),
        ("2", "Usage error: an unknown or invalid subcommand, option, key or value."),
        ("3", "Refused for safety. The message gives the reason."),
    ]

    private static let variables: [Entry] = [
        ("EDGEVPN_TOKEN", "The mesh's token."),
        ("EDGEVPN_API", "The address of the node's API: unix:PATH or ADDRESS:PORT."),
        (
            "EDGEVPN_API_TOKEN, EDGEVPN_API_TOKEN_FILE",
            "The bearer token for an API on a TCP port, or the file that contains it."
        ),
        (
            "EDGEVPN_*",
            "Any option of `up`, in uppercase with underscores, for example EDGEVPN_LOG_LEVEL."
        ),
    ]

    private static let files: [Entry] = [
        (InstalledService.configFile, "The service's configuration file."),
        (InstalledService.tokenFile, "The token that the service uses."),
        (StateLocation.defaultStatePath, "The default state directory, with the node's identity."),
        ("/run/edgevpn/api.sock", "The default API socket."),
    ]

    private static func list(_ title: String, _ entries: [Entry]) -> String {
        ".SH \"\(title)\"\n"
            + entries.map { ".TP\n.B \(escaped($0.term))\n\(escaped($0.text))\n" }.joined()
    }

    private static func section(_ command: Entry) -> String {
        """
        .SH "\(command.term.uppercased())"
        .nf
        \(escaped(command.text))
        .fi

        """
    }

    /// Escapes text for roff(7).
    private static func escaped(_ text: String) -> String {
        text.replacing("\\", with: "\\e").replacing("-", with: "\\-")
            .split(separator: "\n", omittingEmptySubsequences: false)
            .map { $0.hasPrefix(".") || $0.hasPrefix("'") ? "\\&\($0)" : String($0) }
            .joined(separator: "\n")
    }
}
