import JSONCoding
import ClusterHost
import Configuration
import Glibc
import Kairos
import LinuxIO
import MeshBase
import YAML

/// Gives Kairos' installer a cloud-config with the token that a member sends by pairing.
package enum KairosPairing {
    private static let directory: String = "/run/edgevpn-install"

    /// Shows pairing codes on the console, and returns once a member has accepted one.
    static func respond(existing: CloudConfigFile?) -> ProviderResponse {
        let (tokenFile, optionsFile) = (directory + "/token", directory + "/config.yaml")
        defer {
            for path in [tokenFile, optionsFile] { unlink(path) }
            rmdir(directory)
        }
        let command = [
            "/proc/self/exe", "pair", "--at-boot", "--token-file", tokenFile, "--config",
            optionsFile,
        ]
        _ = try? ChildProcess(command, options: .diesWithThread).wait()
        guard let token = SystemFile.text(tokenFile)?.split(separator: "\n").first else {
            return ProviderResponse(error: "pairing did not finish; reboot to try again")
        }
        do throws(ConfigError) {
            let text = try cloudConfig(
                existing: existing?.text ?? "", token: String(token),
                options: SystemFile.text(optionsFile) ?? "")
            return ProviderResponse(data: JSONValue.object(["cc": .string(text)]).text)
        } catch {
            return ProviderResponse(error: error.description)
        }
    }

    /// The agent replaces whole top-level sections, so the result repeats their existing keys.
    ///
    /// - Parameter options: the configuration file that pairing wrote.
    package static func cloudConfig(existing: String, token: String, options: String)
        throws(ConfigError) -> String
    {
        let known = try readYAMLDocuments(existing, file: "cloud-config").first.map {
            JSONValue($0)
        }
        var variables: [String: JSONValue] = [:]
        for (option, setting) in ConfigSources(files: [ConfigFile(parsing: options, path: "")])
            .settings
        {
            guard let name = option.environmentNames.first else { continue }
            variables[name] = .string(setting.values.joined(separator: ","))
        }
        let mesh = JSONValue.object(["vpn": ["env": .object(variables)]])
            .merging(known?["p2p"] ?? [:]).merging(["network_token": .string(token)])
        // Otherwise the installer rejects a configuration that has no user.
        let install = JSONValue.object(["nousers": true]).merging(known?["install"] ?? [:])
        return "#cloud-config\ninstall: \(install.text)\np2p: \(mesh.text)\n"
    }
}
