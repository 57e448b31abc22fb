import ClusterPlan
import LinuxIO
import MeshBase
import NetAddress

/// Runs kubectl, such as the one built into K3s or k0s, with a kubeconfig file.
package struct K3sControl {
    /// A name or a path; see ``call(_:limit:)``.
    let program: String
    let kubeconfig: String
    /// A descriptor that kills a running command when it becomes readable.
    let interrupt: Int32
    /// The arguments that come first in every kubectl command.
    private let leadingArguments: [String]

    package init(
        program: String, kubeconfig: String, interrupt: Int32,
        leadingArguments: [String] = ["kubectl"]
    ) {
        self.program = program
        self.kubeconfig = kubeconfig
        self.interrupt = interrupt
        self.leadingArguments = leadingArguments
    }

    /// In milliseconds. K3s' etcd elects a leader within ten seconds.
    static let limit = 15_000
    /// The ConfigMap that serves as the join lock. It is in the datastore, so that all admitting
    /// servers see the same holder.
    private static let place = "edgevpn-swift-joining"

    /// Lists all Nodes. The read needs a quorum.
    func nodes(limit: Int = 10_000) throws(HostFailure) -> [K3sNode] {
        let result = run(
            ["get", "nodes", "--no-headers", "-o", K3sPlan.nodeColumns], limit: limit)
        guard result.succeeded, let nodes = K3sPlan.nodes(inList: result.output) else {
            throw HostFailure("get nodes: \(result.problem)")
        }
        return nodes
    }

    /// When a Node's kubelet last renewed its Lease, by its own clock; `nil` when there is none.
    package func leaseRenewal(of node: String) -> String? {
        let result = run(
            [
                "-n", "kube-node-lease", "get", "lease", node, "--ignore-not-found",
                "--no-headers", "-o", "custom-columns=RENEWED:.spec.renewTime",
            ], limit: 5_000)
        let renewal = result.output.prefix { !$0.isWhitespace }
        guard result.succeeded, !renewal.isEmpty, renewal != "<none>" else { return nil }
        return String(renewal.prefix(64))
    }

    /// - Throws: if the API server's `/readyz` check fails.
    package func checkReadiness() throws(HostFailure) {
        let result = run(["get", "--raw=/readyz"], limit: 5_000)
        guard result.succeeded, result.output.hasPrefix("ok") else {
            throw HostFailure("the API server is not ready: \(result.problem)")
        }
    }

    /// Returns the CA certificates that a server publishes, unverified.
    ///
    /// The server ignores the token. Without any credentials, kubectl prompts for a user name.
    package func authority(of server: IPAddress) -> [UInt8]? {
        let result = call(
            [
                "kubectl", "--kubeconfig=/dev/null", "--server", K3sPlan.serverURL(server),
                "--insecure-skip-tls-verify", "--token=none", "--request-timeout=5s", "get",
                "--raw=/cacerts",
            ], limit: 7_000)
        return result.succeeded ? Array(result.output.utf8) : nil
    }

    /// Deletes a Node, its node password and its token. K3s then removes the etcd member. The Node
    /// may be listed as leaving until its finalizers have run.
    package func remove(_ node: K3sNode) throws(HostFailure) {
        try removeAgentTokens(of: node.name)
        if node.isLeaving {
            try finishRemoval(of: node.name)
        } else {
            let result = run(
                ["delete", "node", node.name, "--ignore-not-found", "--wait=false"],
                limit: K3sControl.limit)
            guard result.succeeded else { throw HostFailure("delete node: \(result.problem)") }
        }
        let password = run(
            [
                "-n", "kube-system", "delete", "secret", node.name + ".node-password.k3s",
                "--ignore-not-found",
            ], limit: K3sControl.limit)
        guard password.succeeded else { throw HostFailure("delete secret: \(password.problem)") }
    }

    /// With this finalizer, K3s removes a Node from CoreDNS' hosts. It never completes if CoreDNS
    /// is disabled (seen with 1.21). The other finalizers, including the etcd member's, are kept.
    private static let hostsFinalizer = "wrangler.cattle.io/node"

    private func finishRemoval(of name: String) throws(HostFailure) {
        let listed = run(
            [
                "get", "node", name, "--ignore-not-found", "--no-headers", "-o",
                "custom-columns=F:.metadata.finalizers",
            ], limit: K3sControl.limit)
        guard listed.succeeded else { throw HostFailure("get node: \(listed.problem)") }
        guard let others = K3sPlan.finalizers(inList: listed.output, without: Self.hostsFinalizer)
        else { return }
        let list = others.map { "\"\($0)\"" }.joined(separator: ",")
        let changed = run(
            [
                "patch", "node", name, "--type=merge", "-p",
                "{\"metadata\":{\"finalizers\":[\(list)]}}",
            ], limit: K3sControl.limit)
        guard changed.succeeded || changed.errors.contains("not found") else {
            throw HostFailure("patch node: \(changed.problem)")
        }
    }

    /// Returns the UID of the join lock's reservation and the name of its holder.
    package func reservation() throws(HostFailure) -> (id: String, name: String)? {
        let result = run(
            [
                "-n", "kube-system", "get", "configmap", K3sControl.place, "--ignore-not-found",
                "--no-headers", "-o", "custom-columns=UID:.metadata.uid,NODE:.data.node",
            ], limit: K3sControl.limit)
        guard result.succeeded else { throw HostFailure("get configmap: \(result.problem)") }
        let words = result.output.split(whereSeparator: \.isWhitespace)
        return words.count == 2 ? (String(words[0]), String(words[1])) : nil
    }

    /// Tries to acquire the join lock. Returns `false` if it is held.
    package func reserve(for name: String) throws(HostFailure) -> Bool {
        let result = run(
            [
                "-n", "kube-system", "create", "configmap", K3sControl.place,
                "--from-literal=node=\(name)",
            ], limit: K3sControl.limit)
        if result.succeeded { return true }
        guard result.errors.contains("already exists") else {
            throw HostFailure("create configmap: \(result.problem)")
        }
        return false
    }

    package func releaseReservation() throws(HostFailure) {
        let result = run(
            ["-n", "kube-system", "delete", "configmap", K3sControl.place, "--ignore-not-found"],
            limit: K3sControl.limit)
        guard result.succeeded else { throw HostFailure("delete configmap: \(result.problem)") }
    }

    /// Runs a kubectl command.
    func run(_ words: [String], limit: Int) -> CommandOutput {
        call(
            leadingArguments + ["--kubeconfig", kubeconfig, "--request-timeout=\(limit / 1000)s"]
                + words,
            limit: limit + 2_000)
    }

    /// Runs the binary with exactly these arguments, looking up its path each time.
    func call(_ words: [String], limit: Int) -> CommandOutput {
        runCommand(
            [locateProgram(program) ?? program] + words, limit: limit, interrupt: interrupt)
    }
}
