import Configuration
import MeshBase
import Testing

@Suite("Stored options and live changes")
struct StoredOptionsTests {
    private func resolved(_ sources: ConfigSources) throws -> ResolvedOptions {
        try ResolvedOptions(sources, machineHostname: "box", datastores: datastores)
    }

    private func resolved(_ flags: [NodeOption: [String]]) throws -> ResolvedOptions {
        try resolved(ConfigSources(flags: flags))
    }

    @Test("Each source overrides the weaker ones")
    func precedence() throws {
        var sources = ConfigSources()
        func hostname() throws -> String { try resolved(sources).options.hostname }
        sources.presets[.hostname] = Setting(option: .hostname, values: ["preset"], path: "cloud")
        #expect(try hostname() == "preset")
        for name in ["file", "first", "second"] {
            sources.files.append(ConfigFile(parsing: "hostname: \(name)", path: name))
            #expect(try hostname() == name)
        }
        sources.environment["EDGEVPN_HOSTNAME"] = "variable"
        #expect(try hostname() == "variable")
        sources.flags[.hostname] = ["flag"]
        #expect(try hostname() == "flag")
        sources.stored = StoredOptions(["hostname": ["stored"]])
        #expect(try hostname() == "stored")
    }

    @Test("A stored value can empty a list and turn off an exit node that has a fallback")
    func turningOff() throws {
        let text = "route: [192.168.7.0/24]\npeer: a:1\nexit-node: rita\nexit-fallback: direct"
        var sources = ConfigSources(files: [ConfigFile(parsing: text, path: "file")])
        sources.stored = try StoredOptions().applying(
            OptionChange(set: ["route": ["none"], "peer": [""], "exit-node": ["off"]]))
        let options = try resolved(sources).options
        #expect(options.offeredNetworks.isEmpty && options.peers.isEmpty && options.exitNode == nil)
    }

    @Test("Only a stored value that hides a different value is noted")
    func notes() throws {
        var sources = ConfigSources(files: [ConfigFile(parsing: "mdns: no\nrelay: 1M", path: "f")])
        sources.stored = StoredOptions(["mdns": ["false"], "relay": ["2M"], "shards": ["1"]])
        let notes = try resolved(sources).notes(on: sources)
        #expect(notes.count == 1 && notes.joined().contains("overrides f:2"), "\(notes)")
    }

    @Test(
        "Options that choose files, commands or access to the API cannot be stored",
        arguments: [
            "token", "token-file", "state-dir", "cloud-config", "api", "api-socket-group",
            "api-socket-mode", "cluster", "k3s-binary", "k3s-data-dir", "k3s-config-dir",
            "bootstrap-log", "proxy-login", "interface",
        ])
    func sensitiveOptionsCannotBeStored(_ name: String) throws {
        #expect(throws: ConfigErrors.self) {
            try StoredOptions().applying(OptionChange(set: [name: ["/x"]]))
        }
        var sources = ConfigSources()
        sources.stored = StoredOptions([name: ["/x"]])
        #expect(try resolved(sources).settings.isEmpty)
    }

    @Test(
        "Malformed changes are rejected",
        arguments: [
            OptionChange(set: ["rout": ["a"]]), OptionChange(unset: ["rout"]),
            OptionChange(set: ["exit-node": []]), OptionChange(set: ["exit-node": ["a", "b"]]),
            OptionChange(set: ["exit-node": ["a\ncluster\tetcd"]]),
            OptionChange(set: ["peer": Array(repeating: "a:1", count: 257)]),
        ])
    func rejectsMalformedChanges(_ change: OptionChange) {
        #expect(throws: ConfigErrors.self) { try StoredOptions().applying(change) }
    }

    @Test("An option of a later release is kept until it is unset")
    func laterRelease() throws {
        let stored = try StoredOptions(["future": ["1"]]).applying(OptionChange(unset: ["relay"]))
        #expect(stored.values == ["future": ["1"]])
        #expect(try stored.applying(OptionChange(unset: ["future"])).values.isEmpty)
    }

    @Test("A node follows live values, unless they depend on a value that needs a restart")
    func nodeAppliesLiveValues() throws {
        let running = try resolved([.dht: ["off"], .mdns: ["true"]])
        let desired = try resolved([
            .dht: ["private"], .dhtBootstrap: ["a:1"], .exitNode: ["rita"],
            .exitFallback: ["direct"],
        ])
        let next = running.following(desired)
        #expect(running.differences(from: next) == [.exitNode, .exitFallback])
        #expect(next.differences(from: desired) == [.dht, .dhtBootstrap])
    }

    @Test("The socket mode is octal and keeps the owner's access")
    func socketMode() throws {
        #expect(try resolve(file: "api-socket-mode: 0660").apiSocketMode == 0o660)
        for mode in ["0060", "1777", "668", "+660", "rw"] {
            #expect(problems(flags: [.apiSocketMode: [mode]]).count == 1)
        }
    }
}
