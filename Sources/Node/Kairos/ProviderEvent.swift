import Configuration
import FoundationEssentials
import YAML

/// An event from the Kairos agent. A provider gets the event name as its only argument and this
/// JSON on stdin, and writes a ``ProviderResponse`` to stdout (go-pluggable, `Event` and
/// `EventResponse`).
package struct ProviderEvent: Hashable, Sendable {
    /// The payload, which is itself JSON.
    package var data: String
    /// The file that holds a payload larger than 8 KiB.
    package var file: String?

    private struct Envelope: Decodable {
        var data: String?
        var file: String?
    }

    /// Returns `nil` if the JSON is not an event.
    package init?(json: [UInt8]) {
        guard let event = try? JSONDecoder().decode(Envelope.self, from: Data(json)) else {
            return nil
        }
        data = event.data ?? ""
        file = event.file.flatMap { $0.isEmpty ? nil : $0 }
    }

    private struct Payload: Decodable {
        var config: String?
        var provider: String?
        var type: String?
    }

    private var payload: Payload? {
        try? JSONDecoder().decode(Payload.self, from: Data(data.utf8))
    }

    /// Whether an `agent.install` event waits for a cloud-config. With a type, such as `auto`, it only
    /// announces an installation that has one (Kairos, `sdk/bus/events.go`).
    package var awaitsPairing: Bool { (payload?.type ?? "").isEmpty }

    /// The cloud-config that the agent merged, or `nil` if the payload has none.
    package var cloudConfig: CloudConfigFile? {
        payload?.config.map { CloudConfigFile(name: "cloud-config", text: $0, hasLines: false) }
    }
}

/// The response to the Kairos agent. If `error` is set, the agent reports it and exits.
package struct ProviderResponse: Hashable, Sendable, Encodable {
    package var state: String
    package var data = ""
    package var error = ""
    /// Lines for the agent's log.
    package var log = ""

    package init(state: String = "", data: String = "", error: String = "", log: String = "") {
        self.state = state
        self.data = data
        self.error = error
        self.log = log
    }

    package var json: [UInt8] {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        return (try? encoder.encode(self)).map(Array.init) ?? []
    }
}

/// The events of the bus (kairos-sdk, `bus/events.go`).
package enum ProviderEventName: String, CaseIterable, Sendable {
    case challenge = "agent.install.challenge"
    case install = "agent.install"
    case boot = "agent.boot"
    case bootstrap = "agent.bootstrap"
    case installPrompt = "agent.installprompt"
    case recovery = "agent.recovery"
    case recoveryStop = "agent.recovery.stop"
    case availableReleases = "agent.available_releases"
    case versionImage = "agent.version_image"
    case interactiveInstall = "agent.interactive-install"
    case resetAfter = "agent.reset.after"
    case resetBefore = "agent.reset.before"
    case providerInstall = "init.provider.install"
    case providerConfigure = "init.provider.configure"
    case providerInfo = "init.provider.info"
}

extension ProviderResponse {
    /// Creates the response to an event that needs no inspection of the machine. Returns `nil` for
    /// the bootstrap, installation and version events.
    ///
    /// - Parameter newToken: generates a token for a new mesh.
    package init?(
        to name: ProviderEventName, hasK3s: Bool, newToken: () -> String
    ) {
        switch name {
        case .bootstrap, .providerInfo, .install: return nil
        case .boot, .installPrompt, .recoveryStop, .availableReleases, .versionImage,
            .resetAfter, .resetBefore:
            self.init()
        case .challenge:
            self.init(
                state: "accepting the pairing code below installs Kairos, which erases the "
                    + "disk in install.device, or else the largest disk")
        case .recovery:
            self.init(
                state:
                    "this machine is not in a mesh; run `edgevpn-swift up --cloud-config /oem` to "
                    + "join without a cluster role")
        case .providerInstall, .providerConfigure: self.init(state: "non-applicable")
        case .interactiveInstall:
            var prompts = [
                Prompt(
                    YAMLSection: "p2p.network_token", Bool: false,
                    Prompt: "Mesh token (leave empty to generate one)", AskFirst: true,
                    AskPrompt: "Join this machine to a mesh?", IfEmpty: newToken())
            ]
            if hasK3s {
                prompts.append(
                    Prompt(YAMLSection: "k3s.enabled", Bool: true, Prompt: "Enable K3s?"))
            }
            let json = (try? JSONEncoder().encode(prompts)).map {
                String(decoding: $0, as: UTF8.self)
            }
            self.init(data: json ?? "[]")
        }
    }

    /// A prompt of the Kairos installer. The field names match kairos-sdk's `YAMLPrompt`.
    private struct Prompt: Encodable {
        var YAMLSection: String
        var Bool: Bool
        var Prompt: String
        var Default = ""
        var AskFirst = false
        var AskPrompt = ""
        var IfEmpty = ""
        var PlaceHolder = ""
    }
}
