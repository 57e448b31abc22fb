import ArgumentParser
import MeshNode
import ProcessSupport

struct VersionCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "version", abstract: "Print the version of this binary.")

    private struct Version: Encodable {
        let version: String
        let protocolRelease: UInt16
    }

    @OptionGroup var output: OutputOptions

    func run() throws {
        let version = Version(
            version: productVersion, protocolRelease: ProtocolRelease.current.rawValue)
        try output.show(version) { EdgeVPNCommand.configuration.version }
    }
}
