// swift-tools-version: 6.2
import PackageDescription

// Targets are grouped by their folder in Sources. docs/development/architecture.md describes the
// groups, and Tests/LayeringTests enforces that dependencies point down only.

/// Warnings are errors where the project is verified, and warnings where it is being changed.
let settings: [SwiftSetting] =
    Context.environment["CI"] == nil ? [] : [.treatAllWarnings(as: .error)]

/// The modules that compute for every packet or query.
let optimizedForSpeed: Set<String> = [
    "MeshBase", "NetAddress", "Cryptography", "WireGuard", "AccessPolicy", "DNS", "DataPlane",
    "DNSService",
]

/// The modules that handle every control message or log line, or pass packets to system calls.
let optimizedForSize: Set<String> = [
    "Kademlia", "PathDiscovery", "Membership", "AdminLog", "Ledger", "Bootstrap", "Leases",
    "ClusterModel", "ClusterControl", "Proxy", "MeshNode", "Simulator", "Storage", "Runtime",
    "LinuxIO", "Transport",
    "BridgedSockets", "PortForwarding", "Sandbox", "ProcessSupport",
]

/// Swift's own optimizer takes most of a release build, so the other modules use only LLVM's. See
/// docs/development/decisions/0002-what-the-daemon-links.md.
func optimization(for name: String) -> [SwiftSetting] {
    guard !optimizedForSpeed.contains(name) else { return settings }
    var flags = ["-Osize"]
    if !optimizedForSize.contains(name) { flags += ["-Xfrontend", "-disable-sil-perf-optzns"] }
    return settings + [.unsafeFlags(flags, .when(configuration: .release))]
}

/// - Parameter path: `Group/Name`, below Sources.
func module(_ path: String, _ dependencies: [Target.Dependency] = [], exclude: [String] = [])
    -> Target
{
    let name = String(path.split(separator: "/")[1])
    return .target(
        name: name, dependencies: dependencies, path: "Sources/\(path)", exclude: exclude,
        swiftSettings: optimization(for: name))
}

/// Most tests wait, or compute in the modules that they test: optimized, they would run no faster
/// and build for minutes more.
let optimizedTests: Set<String> = ["DataPlaneTests", "ScaleTests", "StorageTests"]

/// - Parameter path: `Name` or `Group/Name`, below Tests.
func tests(_ path: String, _ dependencies: [Target.Dependency], exclude: [String] = []) -> Target {
    let name = String(path.split(separator: "/").last ?? "")
    let level: [String] = optimizedTests.contains(name) ? [] : ["-Onone"]
    return .testTarget(
        name: name,
        dependencies: dependencies + ["CoreInputs", "Prerequisites", "StateComparison"],
        path: "Tests/\(path)", exclude: exclude,
        // A separate job for the module would expand every macro again.
        swiftSettings: settings + [.unsafeFlags(["-no-emit-module-separately-wmo"] + level)])
}

/// A library that tests share, in Tests/Libraries.
func testLibrary(_ name: String, _ dependencies: [Target.Dependency] = []) -> Target {
    .target(
        name: name, dependencies: dependencies, path: "Tests/Libraries/\(name)",
        swiftSettings: settings)
}

/// A program that tests start, in Tests/Programs.
func testProgram(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
    .executableTarget(
        name: name, dependencies: dependencies, path: "Tests/Programs/\(name)",
        swiftSettings: optimization(for: name))
}

/// Entry points for `.scripts/fuzz`, in a folder of Tests/FuzzTests.
func fuzzing(_ folder: String, _ dependencies: [Target.Dependency]) -> Target {
    .target(
        name: "\(folder)Fuzzing",
        dependencies: dependencies + ["CoreInputs", "FuzzInput", "StateComparison"],
        path: "Tests/FuzzTests/\(folder)", swiftSettings: optimization(for: "\(folder)Fuzzing"))
}

/// - Parameter name: a folder of Sources/C.
func cModule(_ name: String, _ dependencies: [Target.Dependency] = [], links: [String] = [])
    -> Target
{
    .target(
        name: name, dependencies: dependencies, path: "Sources/C/\(name)",
        cSettings: [
            .define("_FORTIFY_SOURCE", to: "2", .when(configuration: .release)),
            .unsafeFlags(["-fstack-protector-strong", "-fstack-clash-protection"]),
        ], linkerSettings: links.map { .linkedLibrary($0) })
}

/// Full RELRO, and a build ID for the crash log. `.packaging/link` passes the same flags.
let hardenedLinking: LinkerSetting = .unsafeFlags([
    "-Xlinker", "-zrelro", "-Xlinker", "-znow", "-Xlinker", "--build-id=sha1",
])

let values: [Target.Dependency] = ["MeshBase", "NetAddress", "Cryptography"]
let nio: [Target.Dependency] = [
    .product(name: "NIOCore", package: "swift-nio"),
    .product(name: "NIOPosix", package: "swift-nio"),
    .product(name: "NIOHTTP1", package: "swift-nio"),
]
/// swift-crypto is here for BoringSSL, whose packet ciphers CPacketCipher finds if they are linked.
let boringSSL = Target.Dependency.product(name: "Crypto", package: "swift-crypto")
let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let arguments = Target.Dependency.product(
    name: "ArgumentParser", package: "swift-argument-parser")

let cores: [Target.Dependency] = [
    "WireGuard", "Kademlia", "PathDiscovery", "DNS", "Membership", "Ledger", "Voting", "Bootstrap",
    "Leases", "ClusterModel", "ClusterControl", "AdminLog", "AccessPolicy",
]

/// System libraries and shims.
let cTargets: [Target] = [
    .systemLibrary(
        name: "CSodium", path: "Sources/C/CSodium", pkgConfig: "libsodium",
        providers: [.apt(["libsodium-dev"])]),
    .systemLibrary(
        name: "CNetlink", path: "Sources/C/CNetlink", pkgConfig: "libnl-route-3.0",
        providers: [.apt(["libnl-3-dev", "libnl-route-3-dev"])]),
    .systemLibrary(
        name: "CBLAKE2", path: "Sources/C/CBLAKE2", pkgConfig: "libb2",
        providers: [.apt(["libb2-dev"])]),
    .systemLibrary(
        name: "CNGHTTP2", path: "Sources/C/CNGHTTP2", pkgConfig: "libnghttp2",
        providers: [.apt(["libnghttp2-dev"])]),
    .systemLibrary(name: "CFileSystem", path: "Sources/C/CFileSystem"),
    .systemLibrary(
        name: "COpenSSL", path: "Sources/C/COpenSSL", pkgConfig: "openssl",
        providers: [.apt(["libssl-dev"])]),
    .systemLibrary(
        name: "CQRCode", path: "Sources/C/CQRCode", pkgConfig: "qrcodegen",
        providers: [.apt(["libqrcodegen-dev"])]),
    .systemLibrary(
        name: "CYaml", path: "Sources/C/CYaml", pkgConfig: "yaml-0.1",
        providers: [.apt(["libyaml-dev"])]),
    .systemLibrary(
        name: "CZlib", path: "Sources/C/CZlib", pkgConfig: "zlib",
        providers: [.apt(["zlib1g-dev"])]),
    .systemLibrary(
        name: "CSeccomp", path: "Sources/C/CSeccomp", pkgConfig: "libseccomp",
        providers: [.apt(["libseccomp-dev"])]),
    cModule("CSandbox", ["CSeccomp"], links: ["seccomp"]),
    cModule("CLinux"),
    cModule("CProcess"),
    .systemLibrary(
        name: "CLwIPSystem", path: "Sources/C/CLwIPSystem", pkgConfig: "lwip",
        providers: [.apt(["liblwip-dev"])]),
    cModule("CLwIP", ["CLwIPSystem"]),
    cModule("CWebAssets"),
    cModule("CChecksum"),
    cModule("CInet"),
    cModule("CPacketCipher", ["CSodium"], links: ["dl"]),
]

let modules: [Target] = [
    // Base: values, without I/O
    module(
        "Base/MeshBase", ["CSodium", .product(name: "DequeModule", package: "swift-collections")]),
    module("Base/NetAddress", ["CInet", "MeshBase"]),
    module("Base/Cryptography", ["CBLAKE2", "COpenSSL", "CPacketCipher", "CSodium", "MeshBase"]),
    module("Base/Voting", ["Cryptography", "MeshBase"]),

    // Protocols: state machines without I/O that do not import each other
    module("Protocols/WireGuard", values),
    module("Protocols/Kademlia", values),
    module("Protocols/PathDiscovery", values),
    module("Protocols/DNS", values),
    module("Protocols/Membership", values),
    module("Protocols/AdminLog", ["Cryptography", "MeshBase"]),
    module("Protocols/AccessPolicy", ["MeshBase", "NetAddress"]),
    module("Protocols/Ledger", values),
    module("Protocols/Bootstrap", ["Cryptography", "MeshBase", "Voting"]),
    module("Protocols/Leases", ["Cryptography", "MeshBase", "Voting"]),
    module("Protocols/Pairing", values),
    module("Protocols/Proxy", ["MeshBase", "NetAddress"]),

    // Cluster: the roster, its guard and the datastore's next step, without I/O
    module("Cluster/ClusterModel", values),
    module("Cluster/ClusterControl", values + ["ClusterModel"]),

    // Node: the node as a value, and its options, without I/O
    module("Node/MeshNode", values + cores),
    module("Node/RecoveryPlanning", values + cores + ["MeshNode"]),
    module("Node/YAML", ["CYaml", "MeshBase"]),
    module(
        "Node/Configuration",
        values + ["ClusterModel", "MeshNode", "PathDiscovery", "YAML", logging]),
    module(
        "Node/PolicyFile",
        values + ["AccessPolicy", "AdminLog", "Configuration", "MeshNode", "YAML"]),
    module("Node/Kairos", ["Configuration", "Bootstrap", "MeshBase", "MeshNode", "YAML"]),

    // Simulation: the second interpreter of a node, without I/O
    module("Simulation/SimulationSupport", ["MeshBase", "Voting"]),
    module("Simulation/SimulatedDHT", ["Kademlia", "MeshBase", "NetAddress", "SimulationSupport"]),
    module("Simulation/SimulatedEtcd", ["ClusterModel", "MeshBase"]),
    module(
        "Simulation/Simulator",
        values + cores + [
            "MeshNode", "RecoveryPlanning", "SimulatedDHT", "SimulatedEtcd", "SimulationSupport",
        ]),

    // Platform: Linux
    module("Platform/LinuxIO", ["CLinux", "CNetlink", "CProcess", "MeshBase", "NetAddress"]),
    module(
        "Platform/DataPlane",
        values + ["AccessPolicy", "CChecksum", "CLinux", "LinuxIO", "WireGuard"]),
    module("Platform/Storage", ["CFileSystem", "Cryptography", "MeshBase"]),
    module("Platform/Transport", ["CLwIP", "COpenSSL", "LinuxIO", "NetAddress"]),
    module("Platform/JSONCoding", ["MeshBase"]),
    module("Platform/HTTPAPI", ["JSONCoding", "MeshBase", "NetAddress"] + nio),
    module(
        "Platform/HostNetwork",
        values + cores + ["Configuration", "DataPlane", "LinuxIO", "MeshNode", "Storage"]),
    module("Platform/ProcessSupport", ["JSONCoding", "LinuxIO", "MeshBase", "Storage", logging]),

    // Services: socket servers, each on its own thread
    module(
        "Services/DNSService",
        ["DNS", "HostNetwork", "LinuxIO", "MeshBase", "NetAddress", "Transport"]),
    module(
        "Services/PortForwarding",
        [
            "ClusterModel", "Configuration", "DNS", "LinuxIO", "MeshBase", "NetAddress",
            "ProcessSupport", "Proxy", "Storage", "Transport", logging,
        ]),
    module(
        "Services/BridgedSockets",
        ["LinuxIO", "MeshBase", "NetAddress", "PathDiscovery", "Proxy", "Transport", logging]),
    module(
        "Services/WebPage", values + ["JSONCoding", "CWebAssets", "HTTPAPI", "LinuxIO"],
        exclude: ["Assets"]),

    // Datastores: their drivers
    module(
        "Datastores/ClusterHost",
        values + nio + [
            "JSONCoding", "CNGHTTP2", "COpenSSL", "CProcess", "CZlib", "ClusterModel",
            "Configuration", "LinuxIO",
            "Storage", "Transport", "YAML", .product(name: "NIOEmbedded", package: "swift-nio"),
        ]),

    // Daemon: a running node and its API
    module(
        "Daemon/Runtime",
        values + cores + [
            "BridgedSockets", "Configuration", "DNSService", "DataPlane", "HostNetwork",
            "LinuxIO", "MeshNode", "PortForwarding", "ProcessSupport", "Storage", logging,
        ]),
    module(
        "Daemon/Operations",
        values + cores + [
            "JSONCoding", "ClusterHost", "Configuration", "HTTPAPI", "HostNetwork", "LinuxIO",
            "MeshNode",
            "PolicyFile", "PortForwarding", "ProcessSupport", "RecoveryPlanning", "Runtime",
            "Transport", "WebPage", logging,
        ]),
    module(
        "Daemon/Daemon",
        values + cores + [
            "JSONCoding", "ClusterHost", "Configuration", "DataPlane", "HTTPAPI", "HostNetwork",
            "Kairos",
            "LinuxIO", "MeshNode", "Operations", "PortForwarding", "ProcessSupport", "Runtime",
            "Storage", "WebPage", "YAML",
            boringSSL, logging,
        ]),
    module(
        "Daemon/Sandbox",
        values + [
            "CSandbox", "ClusterHost", "ClusterModel", "Configuration", "Daemon", "HTTPAPI",
            "HostNetwork", "LinuxIO", "Operations", "ProcessSupport", "Runtime", "Storage",
            logging,
        ]),
    module(
        "Daemon/EdgeVPN",
        [
            "Configuration", "Daemon", "Membership", "MeshBase", "MeshNode", "NetAddress",
            "PortForwarding", "ProcessSupport", "Proxy", "Runtime", "Storage", logging,
        ]),

    // CLI: the command, and what only the command uses
    module(
        "CLI/Tunnel",
        values + [
            "Configuration", "DataPlane", "HostNetwork", "LinuxIO", "ProcessSupport",
            "WireGuard",
        ]),
    module(
        "CLI/Demo",
        [
            "JSONCoding", "ClusterModel", "Configuration", "Bootstrap", "DNS", "HTTPAPI", "LinuxIO",
            "MeshBase", "MeshNode", "NetAddress", "Operations", "ProcessSupport", "Storage",
        ]),
    module(
        "CLI/Installer",
        [
            "JSONCoding", "ClusterHost", "ClusterModel", "Configuration", "Cryptography", "Daemon",
            "HostNetwork", "Kairos", "LinuxIO", "MeshBase", "MeshNode", "NetAddress",
            "ProcessSupport", "Runtime", "Storage", "YAML",
        ]),
    module(
        "CLI/Administration",
        [
            "AdminLog", "Configuration", "Bootstrap", "Cryptography", "HTTPAPI", "Ledger",
            "AccessPolicy", "ClusterHost", "ClusterModel", "LinuxIO", "NetAddress", "PolicyFile",
            "Membership", "MeshBase", "MeshNode", "NodeClient", "Operations", "ProcessSupport",
            "RecoveryPlanning",
        ]),
    module(
        "CLI/Enrollment",
        [
            "JSONCoding", "Administration",
            "CQRCode", "Configuration", "Bootstrap", "Cryptography", "DNS", "Daemon", "HTTPAPI",
            "HostNetwork", "Installer", "Kairos", "Ledger", "LinuxIO", "Membership", "MeshBase",
            "MeshNode", "NetAddress", "Operations", "Pairing", "ProcessSupport", "Runtime",
            "Storage", "YAML",
        ]),
    module(
        "CLI/SupportReport",
        [
            "JSONCoding", "Configuration", "Daemon", "HTTPAPI", "LinuxIO", "MeshBase", "MeshNode",
            "NetAddress", "Operations", "Pairing", "ProcessSupport", "Storage", "YAML",
        ]),
    module("CLI/SimulationRunner", ["ClusterHost", "ProcessSupport", "Simulator"]),
    module(
        "CLI/NodeClient",
        [
            "JSONCoding", "ClusterHost", "Configuration", "HTTPAPI", "LinuxIO", "MeshBase",
            "MeshNode",
            "ClusterModel", "Cryptography", "Operations", "ProcessSupport",
        ]),
    module(
        "CLI/SavedMeshes",
        values + [
            "JSONCoding", "Administration", "ClusterHost", "Configuration", "Daemon", "HTTPAPI",
            "LinuxIO",
            "MeshNode", "NodeClient", "Operations", "ProcessSupport", "RecoveryPlanning",
        ]),
]

let programs: [Target] = [
    .executableTarget(
        name: "edgevpn-swift",
        dependencies: values + cores + [
            "Administration", "PolicyFile", "RecoveryPlanning", "SavedMeshes",
            "ClusterHost", "Configuration", "Daemon", "DataPlane", "Demo", "Enrollment",
            "HTTPAPI", "HostNetwork", "Installer", "JSONCoding", "LinuxIO", "MeshNode",
            "NodeClient",
            "Operations", "ProcessSupport", "Runtime", "Sandbox", "SimulationRunner",
            "Simulator",
            "Storage", "SupportReport", "Tunnel", "YAML", arguments,
        ], path: "Sources/CLI/edgevpn-swift",
        swiftSettings: optimization(for: "edgevpn-swift"), linkerSettings: [hardenedLinking]),

    .executableTarget(
        name: "packet-benchmarks",
        dependencies: values + [
            "AccessPolicy", "DataPlane", "WireGuard", "LinuxIO", boringSSL,
        ],
        path: "Benchmarks/Micro", swiftSettings: settings),
    .executableTarget(
        name: "benchmark-tools",
        dependencies: values + [
            "AccessPolicy", "AdminLog", "Administration", "DataPlane", "WireGuard", "LinuxIO",
            "ProcessSupport", "CPacketCipher", "CLinux", boringSSL,
        ],
        path: "Benchmarks/Tools", swiftSettings: settings),
    .executableTarget(
        name: "mesh-client", dependencies: ["EdgeVPN"], path: "docs/examples/mesh-client",
        swiftSettings: optimization(for: "mesh-client")),
]

/// The tests of other modules, SimulationTests and NamespaceTests cover these modules.
let testedIndirectly: Set<String> = [
    "Voting", "Simulator", "SimulatedDHT", "SimulatedEtcd", "SimulationSupport", "DNSService",
    "BridgedSockets",
]

/// Each target costs seconds to build, so modules with few tests share one.
let sharedTestTargets: [String: String] = [
    "YAML": "Configuration", "JSONCoding": "HTTPAPI", "ProcessSupport": "LinuxIO",
    "EdgeVPN": "Daemon",
    "Installer": "Tool", "Demo": "Tool", "Enrollment": "Tool", "SimulationRunner": "Tool",
    "SupportReport": "Tool", "Tunnel": "Tool",
]

/// What a module's tests need in addition to the module and everything that it depends on.
let testDependencies: [String: [Target.Dependency]] = [
    "AccessPolicy": ["AccessFixtures"],
    "Administration": ["Simulator"],
    "ClusterHost": ["ClusterControl", "ClusterHostProbe"],
    "Bootstrap": ["Leases", "SimulationSupport"],
    "Leases": ["SimulationSupport"],
    "ClusterControl": ["ClusterFixtures", "SimulatedEtcd"],
    "ClusterModel": ["ClusterFixtures"],
    "Cryptography": ["NetAddress", "WireGuard"],
    "DNS": ["CAllocationCounter"],
    "DataPlane": ["AccessFixtures", "CAllocationCounter", "CRefusingDevice"],
    "Kademlia": ["SimulatedDHT"],
    "LinuxIO": ["Cryptography"],
    "MeshNode": ["Simulator"],
    "Operations": ["Daemon", "Simulator"],
    "Storage": ["Bootstrap", "Leases", "Voting", "SimulationSupport"],
]

/// The tests of Sources/Group/Name are in Tests/Group/NameTests.
let moduleTests: [Target] = Dictionary(
    grouping: modules.filter { !testedIndirectly.contains($0.name) }
) { module in
    let group = (module.path ?? "").split(separator: "/")[1]
    return "\(group)/\(sharedTestTargets[module.name] ?? module.name)Tests"
}.sorted { $0.key < $1.key }.map { path, tested in
    let needed = tested.flatMap { module in
        [.byName(name: module.name)] + module.dependencies
            + testDependencies[module.name, default: []]
    }
    var listed: Set<String> = []
    return tests(path, needed.filter { listed.insert("\($0)").inserted })
}

let systemTests: [Target] = [
    tests("CommandTests", []),
    tests(
        "ReleasedTests",
        values + cores + ["MeshNode", "Storage", "Runtime", "HTTPAPI", "JSONCoding", "Operations"],
        exclude: ["Released"]),
    tests(
        "SimulationTests",
        values + cores + ["Simulator", "MeshNode", "RecoveryPlanning", "Sabotage"]),
    tests("ScaleTests", values + ["Ledger", "Membership"]),
    tests(
        "FuzzTests",
        [
            "NamesFuzzing", "DHTFuzzing", "PathsFuzzing", "MembersFuzzing", "PairingFuzzing",
            "PacketsFuzzing", "AdminLogFuzzing", "AccessFuzzing", "FuzzInput",
        ],
        exclude: [
            "Input", "Names", "DHT", "Paths", "Members", "Pairing", "Packets", "Daemon",
            "Corpus", "Found", "isolated", "AdminLog", "Access",
        ]),
    // These tests run HostileMember, DaemonReplay and mesh-client. Listing them as dependencies
    // would delay this target, which takes longest to compile.
    tests(
        "NamespaceTests",
        values + [
            "DNS", "Kademlia", "PathDiscovery", "Runtime", "LinuxIO", "MeshNode", "WireGuard",
            "Configuration", "DNSService", "BridgedSockets", "AccessFixtures", "AccessPolicy",
            "HTTPAPI", logging,
        ],
        exclude: [
            "Discovery/libtorrent_node.py", "Lab/remove-labs.sh",
            "Routing/access_probe.py",
        ]),
    // All test targets are linked into one executable, so one of them can bring in CTestProcess.
    tests("LayeringTests", ["CTestProcess"]),
]

let testSupport: [Target] = [
    testLibrary("Prerequisites"),
    testLibrary("StateComparison"),
    testLibrary("CoreInputs", ["MeshBase"]),
    testLibrary("ClusterFixtures", values + ["ClusterModel"]),
    testLibrary("AccessFixtures", ["AccessPolicy", "MeshBase", "NetAddress"]),
    testLibrary("Sabotage", values + ["Bootstrap", "Voting", "Ledger", "Membership", "MeshNode"]),
    testLibrary("CAllocationCounter"),
    testLibrary("CRefusingDevice"),
    testLibrary("CTestProcess"),
    testProgram("ClusterHostProbe", values + ["ClusterHost", "ClusterModel"]),
    testProgram("DaemonReplay", ["DaemonFuzzing", "FuzzInput"]),
    testProgram(
        "HostileMember", values + ["Membership", "MeshNode", "WireGuard", "LinuxIO", "Sabotage"]),
    .target(
        name: "FuzzInput", dependencies: ["MeshBase"], path: "Tests/FuzzTests/Input",
        swiftSettings: settings),
    fuzzing("Names", ["DNS", "MeshBase", "NetAddress"]),
    fuzzing("DHT", values + ["Kademlia", "PathDiscovery", "MeshNode"]),
    fuzzing("Paths", values + ["PathDiscovery"]),
    fuzzing("Members", values + cores + ["MeshNode", "Simulator"]),
    fuzzing("Pairing", values + ["Pairing"]),
    fuzzing("AdminLog", values + ["AdminLog", "MeshNode"]),
    fuzzing("Access", ["AccessFixtures", "AccessPolicy", "MeshBase", "NetAddress"]),
    fuzzing("Packets", values + ["DataPlane", "WireGuard", "LinuxIO"]),
    fuzzing(
        "Daemon",
        values + cores + [
            "MeshNode", "LinuxIO", "Runtime", "Configuration", "HTTPAPI", "Operations", logging,
        ]),
]

let package = Package(
    name: "edgevpn-swift",
    products: [
        .executable(name: "edgevpn-swift", targets: ["edgevpn-swift"]),
        .library(name: "EdgeVPN", targets: ["EdgeVPN"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
        .package(url: "https://github.com/apple/swift-collections", from: "1.1.0"),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.2"),
        .package(url: "https://github.com/apple/swift-crypto", from: "4.5.2"),
    ],
    targets: cTargets + modules + programs + moduleTests + systemTests + testSupport
)

// SwiftPM builds every target before it runs one test. EDGEVPN_TARGETS, a list separated by commas,
// reduces the package to those targets and what they depend on.
if let selection = Context.environment["EDGEVPN_TARGETS"], !selection.isEmpty {
    var needed: Set<String> = []
    var pending = selection.split(separator: ",").map(String.init)
    while let name = pending.popLast() {
        guard needed.insert(name).inserted else { continue }
        for dependency in package.targets.first(where: { $0.name == name })?.dependencies ?? [] {
            if case .byNameItem(let target, _) = dependency { pending.append(target) }
        }
    }
    package.targets.removeAll { !needed.contains($0.name) }
    package.products.removeAll { !needed.contains($0.name) }
}
