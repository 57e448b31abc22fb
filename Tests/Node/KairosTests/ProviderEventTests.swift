import Kairos
import Testing

@Suite("Kairos agent events")
struct ProviderEventTests {
    @Test("An event's payload is a JSON string or a file path")
    func envelope() throws {
        let json =
            ##"{"name":"agent.bootstrap","data":"{\"config\":\"#cloud-config\\n\"}","file":""}"##
        let event = try #require(ProviderEvent(json: Array(json.utf8)))
        #expect(event.file == nil && event.cloudConfig?.text == "#cloud-config\n")
        #expect(event.cloudConfig?.hasLines == false)
        let far = ProviderEvent(json: Array(#"{"name":"x","data":"","file":"/tmp/p1"}"#.utf8))
        #expect(far?.file == "/tmp/p1" && far?.cloudConfig == nil)
        for text in ["", "{", "[]", "null", #"{"data": 1}"#] {
            #expect(ProviderEvent(json: Array(text.utf8)) == nil, "\(text)")
        }
    }

    @Test(
        "Every event that needs no inspection of the machine has a static response without an error"
    )
    func staticEventResponses() {
        for name in ProviderEventName.allCases {
            let answer = ProviderResponse(to: name, hasK3s: true) { "new" }
            #expect(
                (answer == nil) == [.bootstrap, .providerInfo, .install].contains(name), "\(name)")
            #expect(answer?.error.isEmpty ?? true)
        }
        #expect(
            ProviderResponse(state: "a", log: "b").json
                == Array(#"{"data":"","error":"","log":"b","state":"a"}"#.utf8))
    }

    @Test(
        "Only an installation without a type waits for pairing",
        arguments: ["", "auto", "manual", "interactive", "future"])
    func installationTypes(type: String) throws {
        let json = ##"{"data":"{\"config\":\"\",\"type\":\"\##(type)\"}"}"##
        #expect(try #require(ProviderEvent(json: Array(json.utf8))).awaitsPairing == type.isEmpty)
        #expect(ProviderEvent(json: Array(#"{"data":"{}"}"#.utf8))?.awaitsPairing == true)
    }

    @Test("The installer prompts for a token, and for K3s if it is installed")
    func prompts() throws {
        let with = ProviderResponse(to: .interactiveInstall, hasK3s: true) { "new" }?.data ?? ""
        let without = ProviderResponse(to: .interactiveInstall, hasK3s: false) { "new" }?.data ?? ""
        #expect(
            with.contains(#""YAMLSection":"k3s.enabled""#) && with.contains(#""IfEmpty":"new""#))
        #expect(!without.contains("k3s.enabled") && without.contains("p2p.network_token"))
    }
}
