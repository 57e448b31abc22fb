import Configuration
import Kairos
import MeshBase
import Testing

@Suite("Commands of `kairos provider`")
struct ProviderCommandTests {
    private func command(_ line: String) throws(ConfigError) -> ProviderCommand {
        try ProviderCommand(line.split(separator: " ").map(String.init))
    }

    @Test(
        "A command of Kairos' guide is translated",
        arguments: [
            ("get-kubeconfig", .run(["cluster", "kubeconfig"])),
            ("get-kubeconfig --network-id kairos", .run(["cluster", "kubeconfig"])),
            (
                "role list --network-id=a --api http://127.0.0.1:8080",
                .run(["cluster", "status", "--api", "127.0.0.1:8080"])
            ),
            ("g 9000", .newToken(isInConfig: false)),
            ("create-config", .newToken(isInConfig: true)),
            ("validate a.yaml", .validate(file: "a.yaml")), ("version", .run(["--version"])),
            ("", .help), ("role --help", .help),
        ] as [(String, ProviderCommand)])
    func translation(_ line: String, _ expected: ProviderCommand) throws {
        #expect(try command(line) == expected)
    }

    @Test(
        "Any other command names its replacement, and does not repeat its arguments",
        arguments: [
            ("rotate-token --restart SECRET", "token close"),
            ("role set SECRET master", "p2p.role"),
            ("register SECRET", "pair accept"), ("bridge --network-token SECRET", "--role none"),
            ("SECRET", "--help"),
        ])
    func replacement(_ line: String, _ fix: String) throws {
        let error = try #require(throws: ConfigError.self) { try command(line) }
        #expect(error.fix.contains(fix) && !"\(error)".contains("SECRET"))
    }
}
