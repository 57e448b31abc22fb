// swift-tools-version: 6.2
import PackageDescription

// Targets are grouped by their folder in Sources. docs/development/architecture.md describes the
// groups, and Tests/LayeringTests enforces that dependencies point down only.

/// Warnings are errors where the project is verified, and warnings where it is being changed.
let settings: [SwiftSetting] =
    Context.environment["CI"] == nil ? [] : [.treatAllWarnings(as: .error)]

/// - Parameter path: `Group/Name`, below Sources.
func module(_ path: String, _ dependencies: [Target.Dependency] = []) -> Target {
    .target(
        name: String(path.split(separator: "/")[1]), dependencies: dependencies,
        path: "Sources/\(path)", swiftSettings: settings)
}

/// Most tests wait, or compute in the modules that they test: optimized, they would run no faster
/// and build for minutes more.
func tests(
    _ name: String, _ dependencies: [Target.Dependency], exclude: [String] = [],
    isOptimized: Bool = false
) -> Target {
    .testTarget(
        name: name, dependencies: dependencies, exclude: exclude,
        swiftSettings: settings + (isOptimized ? [] : [.unsafeFlags(["-Onone"])]))
}

/// Entry points for `.scripts/fuzz`, in a folder of Tests/FuzzTests.
func fuzzing(_ folder: String, _ dependencies: [Target.Dependency]) -> Target {
    .target(
        name: "\(folder)Fuzzing", dependencies: dependencies + ["FuzzInput"],
        path: "Tests/FuzzTests/\(folder)", swiftSettings: settings)
}

let values: [Target.Dependency] = ["MeshBase", "NetAddress", "Cryptography"]
let nio: [Target.Dependency] = [
    .product(name: "NIOCore", package: "swift-nio"),
    .product(name: "NIOPosix", package: "swift-nio"),
    .product(name: "NIOHTTP1", package: "swift-nio"),
]
let x509: [Target.Dependency] = [
    .product(name: "X509", package: "swift-certificates"),
    .product(name: "Crypto", package: "swift-crypto"),
    .product(name: "SwiftASN1", package: "swift-asn1"),
]
let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let lifecycle = Target.Dependency.product(
    name: "ServiceLifecycle", package: "swift-service-lifecycle")
let arguments = Target.Dependency.product(
    name: "ArgumentParser", package: "swift-argument-parser")

let cores: [Target.Dependency] = [
    "WireGuard", "Kademlia", "PathDiscovery", "DNS", "Membership", "Ledger", "Consensus",
    "ClusterPlan",
]

let package = Package(
    name: "edgevpn-swift",
    products: [
        .executable(name: "edgevpn-swift", targets: ["edgevpn-swift"])
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.2"),
        .package(url: "https://github.com/apple/swift-certificates", from: "1.21.1"),
        .package(url: "https://github.com/apple/swift-crypto", from: "4.5.2"),
        .package(url: "https://github.com/apple/swift-asn1", from: "1.7.4"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
        .package(url: "https://github.com/jpsim/Yams", from: "6.2.2"),
    ],
    targets: [
        // C: system libraries and shims
        .systemLibrary(
            name: "CSodium", path: "Sources/C/CSodium", pkgConfig: "libsodium",
            providers: [.apt(["libsodium-dev"])]),
        .systemLibrary(
            name: "CNetlink", path: "Sources/C/CNetlink", pkgConfig: "libnl-route-3.0",
            providers: [.apt(["libnl-3-dev", "libnl-route-3-dev"])]),
        .systemLibrary(name: "CFileSystem", path: "Sources/C/CFileSystem"),
        .systemLibrary(
            name: "COpenSSL", path: "Sources/C/COpenSSL", pkgConfig: "openssl",
            providers: [.apt(["libssl-dev"])]),
        .systemLibrary(
            name: "CQRCode", path: "Sources/C/CQRCode", pkgConfig: "qrcodegen",
            providers: [.apt(["libqrcodegen-dev"])]),
        .target(name: "CLinux", path: "Sources/C/CLinux"),
        .target(name: "CProcess", path: "Sources/C/CProcess"),
        // Debian keeps lwIP's headers in a folder of their own. The library is opened at run time.
        .target(
            name: "CLwIP", path: "Sources/C/CLwIP",
            cSettings: [.unsafeFlags(["-I/usr/include/lwip"])],
            linkerSettings: [.linkedLibrary("dl")]),
        .target(name: "CChecksum", path: "Sources/C/CChecksum"),
        .target(
            name: "CPacketCipher", dependencies: ["CSodium"], path: "Sources/C/CPacketCipher",
            linkerSettings: [.linkedLibrary("dl")]),

        // Base: values, without I/O
        module("Base/MeshBase"),
        module("Base/NetAddress", ["MeshBase"]),
        module("Base/Cryptography", ["CPacketCipher", "CSodium", "MeshBase"]),

        // Protocols: state machines without I/O that do not import each other
        module("Protocols/WireGuard", values),
        module("Protocols/Kademlia", values),
        module("Protocols/PathDiscovery", values),
        module("Protocols/DNS", ["MeshBase", "NetAddress"]),
        module("Protocols/Membership", values),
        module("Protocols/AdminLog", ["Cryptography", "MeshBase"]),
        module("Protocols/Ledger", values),
        module("Protocols/Consensus", ["Cryptography", "MeshBase"]),
        module("Protocols/ClusterPlan", values),
        module("Protocols/Pairing", values),
        module("Protocols/Proxy", ["MeshBase", "NetAddress"]),

        // Node: the node as a value, its options and its simulator, without I/O
        module("Node/MeshNode", values + cores),
        module("Node/Simulator", values + cores + ["MeshNode"]),
        module("Node/Configuration", values + ["ClusterPlan", "MeshNode", logging]),
        // Yams is here for libyaml, which it contains.
        module("Node/YAML", ["Configuration", .product(name: "Yams", package: "Yams")]),
        module("Node/Kairos", ["Configuration", "Consensus", "MeshNode", "YAML"]),

        // Platform: Linux
        module("Platform/LinuxIO", ["CLinux", "CNetlink", "MeshBase", "NetAddress"]),
        module("Platform/DataPlane", values + ["CChecksum", "CLinux", "LinuxIO", "WireGuard"]),
        module("Platform/Storage", ["CFileSystem", "Cryptography", "MeshBase"]),
        module("Platform/Transport", ["CLwIP", "COpenSSL", "NetAddress"]),
        module("Platform/HTTPAPI", ["Configuration", "NetAddress"] + nio),
        module(
            "Platform/HostNetwork",
            values + cores + ["Configuration", "DataPlane", "LinuxIO", "MeshNode"]),
        module("Platform/ProcessSupport", ["Configuration", "LinuxIO", "Storage"]),

        // Services: socket servers, each on its own thread
        module(
            "Services/DNSService",
            ["DNS", "HostNetwork", "LinuxIO", "MeshBase", "NetAddress", "Transport"]),
        module(
            "Services/PortForwarding",
            [
                "ClusterPlan", "Configuration", "DNS", "LinuxIO", "MeshBase", "NetAddress",
                "ProcessSupport", "Proxy", "Storage", "Transport", logging,
            ]),
        module(
            "Services/BridgedSockets",
            ["LinuxIO", "MeshBase", "NetAddress", "PathDiscovery", "Transport", logging]),

        // Cluster: the datastore drivers
        module(
            "Cluster/ClusterHost",
            values + ["CProcess", "ClusterPlan", "Configuration", "LinuxIO", "YAML"] + x509),

        // Daemon: a running node and its API
        module(
            "Daemon/Runtime",
            values + cores + [
                "BridgedSockets", "Configuration", "DNSService", "DataPlane", "HostNetwork",
                "LinuxIO", "MeshNode", "PortForwarding", "ProcessSupport", "Storage", logging,
                lifecycle,
            ]),
        module(
            "Daemon/Operations",
            values + cores + [
                "ClusterHost", "Configuration", "HTTPAPI", "HostNetwork", "LinuxIO", "MeshNode",
                "PortForwarding", "ProcessSupport", "Runtime", logging, lifecycle,
            ]),
        module(
            "Daemon/Daemon",
            values + cores + [
                "ClusterHost", "Configuration", "DataPlane", "HTTPAPI", "Kairos", "LinuxIO",
                "MeshNode", "Operations", "PortForwarding", "ProcessSupport", "Runtime", "Storage",
                logging, lifecycle,
            ]),

        // Tools: the command, and what only the command uses
        module(
            "Tools/Tunnel",
            values + [
                "Configuration", "DataPlane", "HostNetwork", "LinuxIO", "ProcessSupport",
                "WireGuard",
            ]),
        .executableTarget(
            name: "edgevpn-swift",
            dependencies: values + cores + [
                "CQRCode", "ClusterHost", "Configuration", "Daemon", "DataPlane", "HTTPAPI",
                "HostNetwork", "Kairos", "LinuxIO", "MeshNode", "Operations", "Pairing",
                "ProcessSupport", "Runtime", "Simulator", "Storage", "Tunnel", arguments,
            ], path: "Sources/Tools/edgevpn-swift", swiftSettings: settings),

        .executableTarget(
            name: "packet-benchmarks",
            // Crypto brings BoringSSL, whose packet ciphers are found where they are linked.
            dependencies: values + x509 + ["DataPlane", "WireGuard", "LinuxIO"],
            path: "Benchmarks/Micro", swiftSettings: settings),
        .executableTarget(
            name: "benchmark-tools",
            dependencies: values + x509 + [
                "DataPlane", "WireGuard", "LinuxIO", "CPacketCipher", "CLinux",
            ],
            path: "Benchmarks/Tools", swiftSettings: settings),

        tests("MeshBaseTests", ["MeshBase"]),
        tests("NetAddressTests", ["NetAddress", "MeshBase"]),
        tests("MeshNodeTests", values + cores + ["MeshNode", "Simulator"]),
        tests("KademliaTests", values + ["Kademlia"]),
        tests("PathDiscoveryTests", values + ["PathDiscovery"]),
        tests("WireGuardTests", values + ["WireGuard"]),
        tests("VectorTests", values + ["WireGuard"]),
        tests("DNSTests", ["DNS", "MeshBase", "NetAddress", "CAllocationCounter"]),
        tests("TransportTests", ["Transport", "NetAddress"]),
        .target(
            name: "FuzzInput", dependencies: ["MeshBase"], path: "Tests/FuzzTests/Input",
            swiftSettings: settings),
        fuzzing("Names", ["DNS", "MeshBase", "NetAddress"]),
        fuzzing("DHT", values + ["Kademlia", "PathDiscovery", "MeshNode"]),
        fuzzing("Paths", values + ["PathDiscovery"]),
        fuzzing("Members", values + cores + ["MeshNode", "Simulator"]),
        fuzzing("Pairing", values + ["Pairing"]),
        fuzzing("AdminLog", ["AdminLog", "Cryptography", "MeshBase"]),
        fuzzing("Packets", values + ["DataPlane", "WireGuard", "LinuxIO"]),
        fuzzing(
            "Daemon",
            values + cores + [
                "MeshNode", "LinuxIO", "Runtime", "Configuration", "HTTPAPI", "Operations", logging,
            ]),
        .executableTarget(
            name: "DaemonReplay", dependencies: ["DaemonFuzzing", "FuzzInput"],
            path: "Tests/FuzzTests/Replay",
            swiftSettings: settings),
        tests(
            "FuzzTests",
            [
                "NamesFuzzing", "DHTFuzzing", "PathsFuzzing", "MembersFuzzing", "PairingFuzzing",
                "PacketsFuzzing", "AdminLogFuzzing", "FuzzInput",
            ],
            exclude: [
                "Input", "Names", "DHT", "Paths", "Members", "Pairing", "Packets", "Daemon",
                "Replay", "Corpus", "Found", "isolated", "AdminLog",
            ]),
        tests("MembershipTests", values + ["Membership"]),
        tests("AdminLogTests", ["AdminLog", "Cryptography", "MeshBase"]),
        tests("PairingTests", values + ["Pairing"]),
        tests("ProxyTests", ["Proxy", "MeshBase", "NetAddress"]),
        tests("LedgerTests", values + ["Ledger"]),
        tests("ScaleTests", values + ["Ledger", "Membership"], isOptimized: true),
        tests(
            "ConsensusTests", ["Consensus", "MeshBase", "Cryptography", "Simulator"],
            isOptimized: true),
        tests("ClusterPlanTests", values + ["ClusterPlan"]),
        tests("LinuxIOTests", values + ["LinuxIO", "CLinux", "CNetlink", "CProcess"]),
        tests("CProcessTests", ["CProcess"]),
        tests(
            "StorageTests", ["Storage", "MeshBase", "Cryptography", "Consensus", "Simulator"],
            isOptimized: true),
        .target(
            name: "Sabotage",
            dependencies: values + ["Consensus", "Ledger", "Membership", "MeshNode"],
            path: "Tests/SimulationTests/Sabotage", swiftSettings: settings),
        tests(
            "SimulationTests", values + cores + ["Simulator", "MeshNode", "Sabotage"],
            exclude: ["Sabotage"], isOptimized: true),
        tests("ConfigurationTests", values + ["Configuration", "ClusterPlan"]),
        tests("HTTPAPITests", ["HTTPAPI", "Configuration", "NetAddress"]),
        tests(
            "OperationsTests",
            [
                "Operations", "HTTPAPI", "Runtime", "Configuration", "Simulator", "Consensus",
                "MeshNode", "MeshBase", "ClusterHost", "ClusterPlan", "Cryptography", "Ledger",
                logging,
            ]),
        tests("YAMLTests", ["YAML", "Configuration"]),
        tests(
            "KairosTests",
            ["Kairos", "MeshBase", "Configuration", "ClusterPlan", "Consensus", "MeshNode"]),
        .executableTarget(
            name: "ClusterHostProbe", dependencies: values + ["ClusterHost", "ClusterPlan"],
            path: "Tests/ClusterHostTests/Probe", swiftSettings: settings),
        tests(
            "ClusterHostTests",
            values + ["ClusterHost", "ClusterHostProbe", "ClusterPlan", "CProcess"],
            exclude: ["Probe"]),
        .target(name: "CAllocationCounter", path: "Tests/DataPlaneTests/CAllocationCounter"),
        .target(name: "CRefusingDevice", path: "Tests/DataPlaneTests/CRefusingDevice"),
        tests(
            "DataPlaneTests",
            values + [
                "DataPlane", "WireGuard", "LinuxIO", "CLinux", "CAllocationCounter",
                "CRefusingDevice",
            ],
            exclude: ["CAllocationCounter", "CRefusingDevice"], isOptimized: true),
        tests(
            "RuntimeTests",
            values + [
                "Runtime", "Configuration", "Storage", "MeshNode", "ClusterPlan", "Consensus",
                "Ledger", "LinuxIO", "Membership", "ProcessSupport", logging,
            ]),
        tests("TunnelTests", ["Cryptography", "MeshBase", "Tunnel"]),
        tests(
            "PortForwardingTests",
            [
                "ClusterPlan", "Configuration", "LinuxIO", "NetAddress", "PortForwarding",
                "Storage", logging,
            ]),
        tests(
            "HostNetworkTests",
            ["HostNetwork", "LinuxIO", "MeshNode", "NetAddress", "Configuration"]),
        tests("CommandTests", []),
        tests(
            "ReleasedTests",
            values + cores + ["MeshNode", "Storage", "Runtime", "HTTPAPI", "Operations"],
            exclude: ["Released"]),
        .executableTarget(
            name: "HostileMember",
            dependencies: values + [
                "Membership", "MeshNode", "WireGuard", "LinuxIO", "Sabotage",
            ], path: "Tests/NamespaceTests/HostileMember", swiftSettings: settings),
        tests(
            "NamespaceTests",
            values + [
                "DNS", "Kademlia", "PathDiscovery", "Runtime", "LinuxIO", "MeshNode", "WireGuard",
                "Configuration", "DNSService", "BridgedSockets", "HostileMember", "DaemonReplay",
                logging,
            ], exclude: ["HostileMember"]),
        tests("LayeringTests", []),
    ]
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
