import Foundation
import Testing

/// The path of the fake K3s. Set EDGEVPN_TEST_K3S to use a real one instead.
let standInK3s =
    ProcessInfo.processInfo.environment["EDGEVPN_TEST_K3S"]
    ?? checkout.appending(path: "Tests/Support/K3sStandIn/k3s").path

/// Returns whether the command line is a K3s server or agent, optionally run by an interpreter.
func isK3s(_ words: [Substring]) -> Bool {
    guard let position = words.prefix(2).firstIndex(where: { $0 == "k3s" || $0.hasSuffix("/k3s") })
    else { return false }
    return words.count > position + 1 && ["server", "agent"].contains(words[position + 1])
}

extension ClusterNode {
    var k3sData: String { "\(directory)/k3s" }
    var k3sConfiguration: String { "\(directory)/etc/k3s" }
    var dropIn: String { "\(k3sConfiguration)/config.yaml.d/90-edgevpn.yaml" }
    var kubeconfig: String { "\(k3sConfiguration)/k3s.yaml" }

    /// The options that locate K3s on a machine without private mounts. Empty for other datastores.
    var k3sOptions: [String] {
        guard kind == .k3s else { return [] }
        return [
            "--k3s-binary", standInK3s, "--k3s-data-dir", k3sData, "--k3s-config-dir",
            k3sConfiguration,
        ]
    }

    /// The K3s process, if it runs.
    func k3s() -> Int32? {
        processes().first { process in
            isK3s(Lab.contents(of: "/proc/\(process)/cmdline")?.split(separator: "\0") ?? [])
        }
    }

    /// Waits until this machine's own server responds from the datastore. Other nodes' view may
    /// predate its last start, and until it serves, K3s exits if its addresses disappear.
    func waitForK3sAPI() async throws {
        try await eventually("K3s serves on \(name)", within: .seconds(60)) {
            try await !self.kubernetesNodes().isEmpty
        }
    }

    /// Runs the fake's kubectl with this server's admin kubeconfig.
    func kubectl(_ words: [String]) async throws -> (status: Int32, output: String) {
        try await host.attempt([standInK3s, "kubectl", "--kubeconfig", kubeconfig] + words)
    }

    /// The Nodes that Kubernetes lists, by name, with whether each is ready.
    func kubernetesNodes() async throws -> [String: Bool] {
        let answer = try await kubectl(["get", "nodes"])
        guard answer.status == 0 else { return [:] }
        let rows = answer.output.split(separator: "\n").dropFirst()
            .map { $0.split(separator: " ") }
        return Dictionary(uniqueKeysWithValues: rows.map { (String($0[0]), $0[1] == "Ready") })
    }

    /// Runs the check that a service unit runs before it starts.
    func mayStart(_ options: [String] = []) async throws -> (status: Int32, output: String) {
        try await host.attempt(
            [
                try Lab.binary(), "cluster", "may-start", "--state-dir", state, "--k3s-data-dir",
                k3sData, "--k3s-config-dir", k3sConfiguration,
            ] + options)
    }

    func kubeconfig() async throws -> (status: Int32, output: String) {
        try await host.attempt([
            try Lab.binary(), "cluster", "kubeconfig", "--state-dir", state, "--k3s-config-dir",
            k3sConfiguration,
        ])
    }

    /// Expects an API server with a valid certificate at `address`.
    func expectAPI(at address: String, authority: String) async throws {
        try await eventually("\(name) reaches the API at \(address)", within: .seconds(60)) {
            let answer = try await host.attempt([
                "curl", "--silent", "--show-error", "--max-time", "4", "--cacert", authority,
                "https://\(address):6443/ping",
            ])
            return answer.output == "pong"
        }
    }

    func text(of path: String) -> String {
        (try? String(contentsOfFile: path, encoding: .utf8)) ?? ""
    }

    /// Deletes all state of K3s and the daemon on this machine.
    func wipe() throws {
        for path in [state, k3sData, "\(directory)/etc"]
        where FileManager.default.fileExists(atPath: path) {
            try FileManager.default.removeItem(atPath: path)
        }
    }
}
