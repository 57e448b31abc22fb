// What a test needs besides the libraries of the build. Without it, `swift test` skips the test and
// prints the reason. `.scripts/test` provides everything, and fails if a test is skipped.

import Glibc
import Testing

extension Trait where Self == ConditionTrait {
    package static var needsRoot: Self { skipped(because: missingRoot) }

    /// For a test that computes for more than a second or so in a debug build, or that examines
    /// optimized code.
    package static var needsReleaseBuild: Self { skipped(because: missingReleaseBuild) }

    /// For a test that runs real nodes and other programs in network namespaces.
    package static var needsLab: Self {
        skipped(because: missingRoot ?? missingReleaseBuild ?? missingTestPackages)
    }

    /// For a test that starts etcd, or a stand-in for K3s or k0s.
    package static var needsDatastorePrograms: Self {
        needs("etcd", "etcdctl", "python3", "openssl", "curl")
    }

    /// - Parameter programs: names to look up in `PATH`.
    package static func needs(_ programs: String...) -> Self {
        let missing = programs.filter { system("command -v '\($0)' >/dev/null") != 0 }
        return skipped(because: missing.first.map { "needs \($0); \(installAdvice)" })
    }

    private static func skipped(because reason: String?) -> Self {
        .enabled(if: reason == nil, reason.map { Comment(rawValue: $0) })
    }
}

private let installAdvice: String = "run: sudo .scripts/packages tests"

private let missingRoot: String? = geteuid() == 0 ? nil : "needs root; run: sudo .scripts/test"

#if DEBUG
    private let missingReleaseBuild: String? = "needs a release build; run: sudo .scripts/test"
#else
    private let missingReleaseBuild: String? = nil
#endif

private let missingTestPackages: String? =
    system("'\(projectPath(".scripts/packages"))' tests --check 2>/dev/null") == 0
    ? nil : "needs other programs; \(installAdvice)"
