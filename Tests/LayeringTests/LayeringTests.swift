import Foundation
import Testing

/// The layers of docs/development/architecture.md. Add a new target in both places.
private let layers: [String: Int] = [
    "CSodium": -1, "CLinux": -1, "CNetlink": -1, "CPacketCipher": -1, "CInet": -1,
    "CFileSystem": -1, "CProcess": -1, "COpenSSL": -1, "CChecksum": -1, "CYaml": -1,
    "CQRCode": -1, "CZlib": -1, "CLwIP": -1, "CLwIPSystem": -1, "CWebAssets": -1, "CSeccomp": -1,
    "CSandbox": -1, "CBLAKE2": -1, "CNGHTTP2": -1,
    "MeshBase": 0,
    "Cryptography": 1, "NetAddress": 1,
    "Voting": 2,
    "WireGuard": 3, "Kademlia": 3, "PathDiscovery": 3, "DNS": 3, "Membership": 3, "Ledger": 3,
    "Bootstrap": 3, "Leases": 3, "ClusterModel": 3, "Pairing": 3, "Proxy": 3, "AdminLog": 3,
    "AccessPolicy": 3,
    "ClusterControl": 4,
    "MeshNode": 5, "LinuxIO": 5, "YAML": 5, "JSONCoding": 5,
    "DataPlane": 6, "Storage": 6, "Configuration": 6, "Transport": 6, "HTTPAPI": 6,
    "RecoveryPlanning": 6, "SimulationSupport": 5, "SimulatedDHT": 6, "SimulatedEtcd": 6,
    "HostNetwork": 7, "Simulator": 7, "ProcessSupport": 7,
    "DNSService": 8, "PortForwarding": 8, "BridgedSockets": 8, "ClusterHost": 8, "Kairos": 8,
    "WebPage": 8,
    "PolicyFile": 8,
    "Runtime": 9, "Tunnel": 9,
    "Operations": 10,
    "Daemon": 12,
    "SupportReport": 13,
    "EdgeVPN": 13, "Sandbox": 13,
    "Demo": 13, "Installer": 13, "NodeClient": 13, "SimulationRunner": 13,
    "Administration": 14,
    "Enrollment": 15, "SavedMeshes": 15,
    "edgevpn-swift": 16,
]

/// The folders of Sources, lowest first.
private let groupOrder: [String] = [
    "C", "Base", "Protocols", "Cluster", "Node", "Simulation", "Platform", "Services", "Datastores",
    "Daemon", "CLI",
]

/// The groups whose code does no I/O.
private let pureGroups: Set<String> = ["Base", "Protocols", "Cluster", "Node", "Simulation"]

/// Targets whose outcome depends on their inputs alone.
private let cores = Set(layers.filter { (0...5).contains($0.value) }.keys)
    .subtracting(["LinuxIO", "JSONCoding"]).sorted()

private struct Rule: CustomStringConvertible, Sendable {
    let targets: [String]
    let modules: Set<String>
    let reason: String

    var description: String {
        "\(targets.joined(separator: ", ")) never import "
            + "\(modules.sorted().joined(separator: ", ")): \(reason)"
    }
}

private let rules = [
    Rule(
        targets: SourceTree.groups.filter { pureGroups.contains($0.value) }.keys.sorted(),
        modules: ["Glibc", "Musl", "Dispatch", "NIOCore", "NIOPosix", "CLinux", "CFileSystem"],
        reason: "code in these folders must do no I/O"),
    Rule(
        targets: cores,
        modules: [
            "LinuxIO", "Runtime", "NIO", "NIOCore", "NIOPosix", "NIOHTTP1", "Dispatch", "Logging",
            "Foundation", "FoundationEssentials", "Glibc", "Musl", "Crypto", "Observation",
        ],
        reason: "cores must be deterministic; logging can block, and Foundation can read the "
            + "clock"),
    Rule(
        targets: ["DataPlane"], modules: ["MeshNode", "Ledger", "Bootstrap", "Leases", "Kademlia"],
        reason: "the packet path must not call into the control plane"),
    Rule(
        targets: ["ClusterHost", "Configuration"], modules: ["ClusterControl"],
        reason: "the drivers and the options need only the model"),
    Rule(
        targets: ["MeshNode"], modules: ["DataPlane", "Storage"],
        reason: "the simulator must run MeshNode without them"),
    Rule(
        targets: ["HTTPAPI", "ClusterHost"], modules: ["Runtime"],
        reason: "only Operations connects the HTTP server and the datastores to a node"),
    Rule(
        targets: ["HTTPAPI", "ProcessSupport", "YAML"], modules: ["MeshNode", "Configuration"],
        reason: "general utilities must not wait for the node to compile"),
    Rule(
        targets: ["Simulator"], modules: ["Runtime", "LinuxIO"],
        reason: "the simulator replaces the runtime as the interpreter of a node"),
    Rule(
        targets: layers.keys.sorted(), modules: ["Foundation", "NIOFoundationCompat"],
        reason: "all of Foundation adds 45 MB to a static binary; FoundationEssentials has "
            + "what the upper layers need"),
]

@Suite("Module layers")
struct LayeringTests {
    @Test("Every target has a layer")
    func everyTargetHasItsLayer() {
        for target in SourceTree.targets {
            #expect(
                layers[target] != nil,
                "Sources/\(target) has no layer: add it to docs/development/architecture.md and to this test"
            )
        }
    }

    @Test("A module imports only from lower layers")
    func importsOnlyLowerLayers() throws {
        for target in SourceTree.targets {
            guard let layer = layers[target] else { continue }
            for (module, location) in try SourceTree.imports(in: SourceTree.folder(of: target)) {
                guard let other = layers[module] else { continue }
                #expect(
                    other < layer,
                    "\(location): \(target) (layer \(layer)) imports \(module) (layer \(other))")
                if target == "LinuxIO" {
                    #expect(other <= 1, "\(location): LinuxIO imports only from C and Base")
                }
            }
        }
    }

    @Test("No module imports one from a higher folder of Sources")
    func groupsDependDownward() throws {
        for (target, group) in SourceTree.groups {
            let rank = try #require(groupOrder.firstIndex(of: group), "unknown group \(group)")
            for (module, location) in try SourceTree.imports(in: SourceTree.folder(of: target)) {
                guard let other = SourceTree.groups[module] else { continue }
                #expect(
                    groupOrder[...rank].contains(other), "\(location) imports \(other)/\(module)")
            }
        }
    }

    @Test("No module has a forbidden import", arguments: rules)
    fileprivate func noForbiddenImports(_ rule: Rule) throws {
        for target in rule.targets {
            for (module, location) in try SourceTree.imports(in: SourceTree.folder(of: target)) {
                #expect(!rule.modules.contains(module), "\(location) imports \(module). \(rule)")
            }
        }
    }

    /// Locks that do not affect any outcome. TransportSession shares its replay window with packet
    /// threads, SecretBytes allocates from a pool of locked memory, and VerifiedSignatures caches
    /// the results of a pure function.
    private static let locks = [
        "/TransportSession", "/SecretBytes.swift", "/VerifiedSignatures.swift",
    ]

    @Test(
        "Protocol cores use no clocks, tasks, locks or global randomness",
        arguments: [
            "Task", "await", "async", "actor", "Mutex", "NSLock", "ContinuousClock",
            "SuspendingClock", "SystemRandomNumberGenerator", "DispatchQueue", "Date()", "print(",
            ".randomElement()", ".shuffled()", "UUID()", "getenv", "clock_gettime",
            "pthread_create",
            "Hasher()", "hashValue",
        ])
    func coresAreDeterministic(_ word: String) throws {
        for target in cores {
            for path in SourceTree.files(in: SourceTree.folder(of: target), suffixes: [".swift"]) {
                if word == "Mutex", LayeringTests.locks.contains(where: path.contains) { continue }
                guard try SourceTree.text(path).range(of: word, options: .literal) != nil else {
                    continue
                }
                for (number, line) in try SourceTree.code(path).enumerated() {
                    #expect(
                        !contains(line, word: word),
                        """
                        \(path):\(number + 1) uses \(word): the simulator replays a seed only \
                        if time, keys and randomness are arguments
                        """)
                }
            }
        }
    }

    @Test("Protocol cores draw random numbers from a generator argument")
    func randomNumbersInCoresComeFromAGenerator() throws {
        for target in cores {
            for path in SourceTree.files(in: SourceTree.folder(of: target), suffixes: [".swift"]) {
                let code = try SourceTree.code(path).joined(separator: "\n")
                for call in code.components(separatedBy: ".random(in:").dropFirst() {
                    #expect(
                        argumentList(call).contains("using:"),
                        "\(path) draws a random number without `using:`")
                }
            }
        }
    }

    /// A dependency that no file imports yet would still allow a forbidden import.
    @Test("The dependencies in Package.swift follow the import rules")
    func manifestFollowsImportRules() throws {
        for (target, dependencies) in try manifestDependencies() {
            guard let layer = layers[target] else { continue }
            for dependency in dependencies.sorted() {
                if let other = layers[dependency] {
                    // A shim may depend on the system library that it wraps.
                    let isShim = layer < 0 && other < 0
                    #expect(
                        other < layer || isShim,
                        "Package.swift: \(target) (\(layer)) depends on \(dependency) (\(other))")
                }
                for rule in rules where rule.targets.contains(target) {
                    #expect(
                        !rule.modules.contains(dependency),
                        "Package.swift: \(target) depends on \(dependency). \(rule)")
                }
            }
        }
    }

    @Test("Package.swift declares every imported module")
    func manifestDeclaresAllImports() throws {
        let manifest = try manifestDependencies()
        for target in SourceTree.targets {
            let dependencies = try #require(
                manifest[target], "Sources/\(target) is not a target in Package.swift")
            for (module, location) in try SourceTree.imports(in: SourceTree.folder(of: target))
            where layers[module] != nil {
                #expect(
                    dependencies.contains(module),
                    "\(location): \(target) imports \(module); declare it in Package.swift")
            }
        }
    }

    private struct Manifest: Decodable {
        struct Target: Decodable {
            var name: String
            var dependencies: [[String: [Name]]]
        }

        /// A target's dependency is a list of names, conditions and nulls.
        struct Name: Decodable {
            var text: String?

            init(from decoder: any Decoder) throws {
                text = try? decoder.singleValueContainer().decode(String.self)
            }
        }

        var targets: [Target]
    }

    /// The targets and products that each target may import, as SwiftPM understands the manifest.
    private func manifestDependencies() throws -> [String: Set<String>] {
        let scratch = FileManager.default.temporaryDirectory
            .appendingPathComponent("layering-\(ProcessInfo.processInfo.processIdentifier)")
        defer { try? FileManager.default.removeItem(at: scratch) }
        let text = try SourceTree.output(of: [
            "swift", "package", "--scratch-path", scratch.path, "dump-package",
        ]).text
        let manifest = try JSONDecoder().decode(
            Manifest.self, from: Data(text[(text.firstIndex(of: "{") ?? text.startIndex)...].utf8))
        let pairs = manifest.targets.map { target in
            let names = target.dependencies.compactMap { $0.values.first?.first?.text }
            return (target.name, Set(names))
        }
        return Dictionary(pairs) { first, _ in first }
    }
}

/// Whether `line` contains `word`, other than as part of a longer word.
func contains(_ line: String, word: String) -> Bool {
    var rest = line[...]
    while let found = rest.range(of: word) {
        let before =
            found.lowerBound == line.startIndex
            ? " " : line[line.index(before: found.lowerBound)]
        let after = found.upperBound == line.endIndex ? " " : line[found.upperBound]
        let joins = { (character: Character) in
            character.isLetter || character.isNumber || character == "_"
        }
        let startsInside = joins(word.first ?? " ") && joins(before)
        let endsInside = joins(word.last ?? " ") && joins(after)
        if !startsInside, !endsInside { return true }
        rest = rest[found.upperBound...]
    }
    return false
}

/// Returns the text up to the closing parenthesis. `text` starts after the opening one.
func argumentList(_ text: String) -> String {
    var depth = 1
    var result = ""
    for character in text {
        if character == "(" { depth += 1 }
        if character == ")" { depth -= 1 }
        if depth == 0 { break }
        result.append(character)
    }
    return result
}
