/// What a K3s release needs before a cluster is upgraded to it, from the upgrade notes of
/// Kubernetes, K3s and etcd.
package struct K3sPrecondition: Sendable {
    /// Why a release cannot start on a machine.
    package struct Obstacle: Codable, Hashable, Sendable {
        package let cause: String
        package let fix: String
    }

    private enum Need: Sendable {
        /// Every server must run a release for which `isMet` holds.
        case previousRelease(advice: String, isMet: @Sendable (K3sVersion) -> Bool)
        case cgroupV2
        /// The component behind this K3s option exits if it gets one of the flags.
        case noFlags(option: String, [String])
        case certificateSigning
    }

    private let appliesTo: @Sendable (K3sVersion) -> Bool
    private let need: Need

    private static let all: [K3sPrecondition] = [
        K3sPrecondition(
            appliesTo: { $0.minor >= 33 },
            need: .noFlags(option: "kube-apiserver-arg", ["cloud-config", "cloud-provider"])),
        // etcd 3.5.26 repairs the member list from which 3.6 would bring removed members back.
        K3sPrecondition(
            appliesTo: { $0.etcdMinor >= 6 },
            need: .previousRelease(advice: "etcd 3.5.26 or later, such as v1.33.10+k3s1") {
                $0.etcdMinor != 5 || $0.isAtLeast(33, 7, 3)
                    || $0.minor == 32 && $0.isAtLeast(32, 11, 3)
            }),
        K3sPrecondition(
            appliesTo: { $0.minor >= 34 },
            need: .noFlags(option: "kubelet-arg", ["cloud-config", "register-schedulable"])),
        K3sPrecondition(appliesTo: { $0.minor >= 35 }, need: .cgroupV2),
        K3sPrecondition(
            appliesTo: { $0.minor >= 35 },
            need: .noFlags(option: "kubelet-arg", ["pod-infra-container-image"])),
        // K3s drops such certificates from its CA file (pull request 14699 and its backports).
        K3sPrecondition(
            appliesTo: { version in
                let firstPatch = [34: 12, 35: 9, 36: 5, 37: 1][version.minor]
                return firstPatch.map { version.isAtLeast(version.minor, $0) }
                    ?? (version.minor > 37)
            }, need: .certificateSigning),
        K3sPrecondition(
            appliesTo: { $0.etcdMinor >= 7 },
            need: .previousRelease(advice: "etcd 3.6.11 or later, such as v1.36.2+k3s1") {
                $0.isAtLeast(36, 2)
            }),
        K3sPrecondition(
            appliesTo: { $0.minor >= 37 }, need: .noFlags(option: "kubelet-arg", cAdvisorFlags)),
        // Kubernetes pull request 138002. K3s has two names for this option.
        K3sPrecondition(
            appliesTo: { $0.minor >= 37 },
            need: .noFlags(option: "kube-controller-manager-arg", ["concurrent-service-syncs"])),
        K3sPrecondition(
            appliesTo: { $0.minor >= 37 },
            need: .noFlags(option: "kube-controller-arg", ["concurrent-service-syncs"])),
    ]

    /// Kubernetes pull request 139870.
    private static let cAdvisorFlags: [String] =
        [
            "application-metrics-count-limit", "boot-id-file", "container-hints", "containerd",
            "containerd-namespace", "enable-load-reader", "event-storage-age-limit",
            "event-storage-event-limit", "global-housekeeping-interval", "log-cadvisor-usage",
            "machine-id-file",
        ]
        + ["buffer-duration", "db", "host", "password", "secure", "table", "user"].map {
            "storage-driver-" + $0
        }

    /// A running release proves that its own preconditions hold.
    private static func needs(of next: K3sVersion, after running: K3sVersion?) -> [Need] {
        all.filter { $0.appliesTo(next) && running.map($0.appliesTo) != true }.map(\.need)
    }

    /// Returns why no server may be upgraded to `next` while one runs `running`, or `nil`.
    package static func objection(to next: K3sVersion, whileServerRuns running: K3sVersion)
        -> String?
    {
        for case .previousRelease(let advice, let isMet) in needs(of: next, after: running)
        where !isMet(running) {
            return
                "\(next.text) has etcd 3.\(next.etcdMinor), which can lose its quorum after an "
                + "upgrade from \(running.text); first upgrade to a release with \(advice)"
        }
        return nil
    }

    /// Whether any release has an obstacle on this machine.
    package static func mayHaveObstacle(_ host: K3sHost) -> Bool {
        K3sVersion("v1.999.0").flatMap { obstacle(to: $0, after: nil, on: host) } != nil
    }

    /// - Parameter running: the release that works on that machine, if any.
    package static func obstacle(to next: K3sVersion, after running: K3sVersion?, on host: K3sHost)
        -> Obstacle?
    {
        func obstacle(_ cause: String, fix: String) -> Obstacle {
            Obstacle(cause: "K3s \(next.text) does not start with \(cause)", fix: fix)
        }
        for need in needs(of: next, after: running) {
            switch need {
            case .cgroupV2 where host.hasCgroupV1 && !host.allowsCgroupV1:
                return obstacle(
                    "cgroup v1",
                    fix: "boot with cgroup v2, or add fail-cgroupv1=false to kubelet-arg in the "
                        + "K3s configuration")
            case .noFlags(let option, let removed):
                guard let flag = removed.first(where: { host.flag($0, of: option) != nil })
                else { continue }
                return obstacle(
                    "the flag \(flag)", fix: "remove it from \(option) in the K3s configuration")
            case .certificateSigning where host.lacksCertificateSigning:
                return obstacle(
                    "a server CA whose chain lacks the key usage keyCertSign",
                    fix: "rotate the CA with an earlier release of K3s")
            case .previousRelease, .cgroupV2, .certificateSigning: continue
            }
        }
        return nil
    }
}

/// The properties of a machine that a ``K3sPrecondition`` depends on.
package struct K3sHost: Sendable {
    private let configuration: K3sConfig
    package var hasCgroupV1: Bool = false
    /// The kubelet's configuration files, in the order in which it reads them.
    package var kubeletFiles: [String] = []
    package var lacksCertificateSigning: Bool = false

    package init(configuration: K3sConfig) {
        self.configuration = configuration
    }

    /// Returns the value that a K3s option such as `kubelet-arg` passes for a flag.
    package func flag(_ name: String, of option: String) -> String? {
        if option == "kubelet-arg", configuration.isOn("disable-agent") { return nil }
        let flags: [[Substring]] = (configuration[option] ?? []).map {
            $0.drop { $0 == "-" }.split(separator: "=", maxSplits: 1)
        }
        // Kubernetes reads an underscore in a flag's name as a hyphen.
        let found = flags.last { $0.first?.split(separator: "_").joined(separator: "-") == name }
        return found.map { String($0.dropFirst().first ?? "true") }
    }

    fileprivate var allowsCgroupV1: Bool {
        if configuration.isOn("disable-agent") { return true }
        if let value = flag("fail-cgroupv1", of: "kubelet-arg") {
            return ["0", "f", "false"].contains(value.lowercased())
        }
        // The files may be YAML or JSON.
        let words = kubeletFiles.flatMap { $0.split(whereSeparator: \.isNewline) }
            .flatMap { line in line.prefix { $0 != "#" }.split { !$0.isLetter && !$0.isNumber } }
        let values = zip(words, words.dropFirst()).filter { $0.0 == "failCgroupV1" }
        return values.last?.1.lowercased() == "false"
    }
}
