// swift-tools-version: 6.2
import PackageDescription

// Benchmarks the built binary as a black box, so it depends on none of its modules.
let package = Package(
    name: "Benchmarks",
    targets: [
        .executableTarget(name: "run", swiftSettings: [.treatAllWarnings(as: .error)])
    ]
)
