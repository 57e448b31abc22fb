import ArgumentParser
import Enrollment
import ProcessSupport

struct PairCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pair",
        abstract: "Send the token to a new machine with a pairing code (beta).",
        discussion: """
            Run `pair` on the new machine to show a code. Then run `pair accept CODE` on a member \
            on the same local network to send the token and the mesh-wide options.
            """,
        subcommands: [PairWaitCommand.self, PairAcceptCommand.self],
        defaultSubcommand: PairWaitCommand.self)
}

/// The new machine's side of pairing.
struct PairWaitCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "wait",
        abstract: "Show a pairing code on a new machine and wait for the token (beta).")

    @Option(
        help: ArgumentHelp(
            "Save the token to this file.", valueName: "file"))
    var tokenFile = InstalledService.tokenFile

    @Option(
        help: ArgumentHelp(
            "Save the options to this file.", valueName: "file"))
    var config = InstalledService.configFile

    @Option(
        help: ArgumentHelp(
            "Keep the code valid for this many minutes, from 1 to 1440.", valueName: "minutes"))
    var validFor = 10

    @Flag(help: "Show codes on the console until pairing succeeds. For use in a service.")
    var atBoot = false

    func run() throws {
        guard (1...1440).contains(validFor) else {
            throw CommandFailure.usageError(
                "--valid-for", "\(validFor) is out of range",
                fix: "use 1 to 1440 minutes")
        }
        let files = PairedFiles(token: tokenFile, options: config)
        try PairWaitDialogue(files: files, validFor: validFor, atBoot: atBoot).run()
    }
}
