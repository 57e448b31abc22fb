import Bootstrap
import Configuration
import MeshBase
import MeshNode
import YAML

/// Translates the `p2p:` section to edgevpn-swift settings.
struct KairosMesh {
    private let mesh: CloudConfig.Mesh
    private let machine: KairosMachine
    /// `p2p.vpn.env`, which overrides the rest of the section.
    private let environment: [String: Located<String>]

    init(_ mesh: CloudConfig.Mesh, _ machine: KairosMachine) {
        self.mesh = mesh
        self.machine = machine
        environment = Dictionary(mesh.environment.map { ($0.name, $0) }) { $1 }
    }

    /// Whether the machines bootstrap their cluster automatically.
    private var isAutomatic: Bool { mesh.isAutomatic?.value ?? true }

    // MARK: - Token

    /// Kairos' default `network_id`.
    private static let defaultNetworkID = "kairos"

    /// Returns the token. A token derived from an edgevpn token gets its bootstrap policy from the
    /// rest of the section.
    func token(_ notes: inout KairosDiagnostics) -> NetworkToken? {
        let variable = NodeOption.token.environmentNames.compactMap { environment[$0] }.first
        let given = variable.map {
            Located(value: RedactedText($0.value), path: $0.path, location: $0.location)
        }
        guard let source = given ?? mesh.networkToken else { return nil }
        guard source.value.text.contains(where: { !$0.isWhitespace }) else {
            notes.warn(
                source, "the token is empty, so this machine does not join a mesh",
                fix: "set it to the output of `edgevpn-swift token new --nodes 3`, the same on "
                    + "all machines")
            return nil
        }
        var request = TokenRequest()
        if isAutomatic { request.policy = policy(&notes) }
        let network = mesh.networkID?.value ?? ""
        do throws(TokenProblem) {
            let derived = try EdgevpnToken.token(
                inAnyStyle: source.value.text,
                network: network == Self.defaultNetworkID ? "" : network,
                request: request)
            if var derived {
                if EdgevpnToken.isTruncated(source.value.text) {
                    notes.warn(
                        source, EdgevpnToken.truncationProblem, fix: EdgevpnToken.truncationFix)
                }
                if isAutomatic { derived.hasLocalPolicy = true }
                return derived
            }
            let token = try NetworkToken(parsing: source.value.text)
            warnAboutOverriddenKeys(&notes)
            return token
        } catch {
            notes.fail(
                source, "\(error)",
                fix: "set it to the output of `edgevpn-swift token new` or `edgevpn-swift -g "
                    + "-b`")
            return nil
        }
    }

    /// Warns about keys that a native token overrides: it has its own policy and a single cluster.
    private func warnAboutOverriddenKeys(_ notes: inout KairosDiagnostics) {
        let counts = [mesh.minimumNodes, mesh.additionalMasters].compactMap(\.self)
        notes.warnings += counts.map {
            $0.problem(
                "has no effect: an edgevpn-swift token contains its own bootstrap policy",
                fix: "remove it; `token show` prints the policy")
        }
        if let network = mesh.networkID, !["", Self.defaultNetworkID].contains(network.value) {
            notes.warn(
                network, "has no effect: a mesh has only one cluster",
                fix: "use a separate token for each cluster")
        }
    }

    /// Kairos waits for `minimum_nodes` machines before it picks a master. Here, that many machines
    /// vote.
    private func policy(_ notes: inout KairosDiagnostics) -> BootstrapPolicy? {
        let servers = mesh.hasSeveralMasters ? 1 + (mesh.additionalMasters?.value ?? 2) : 1
        if let further = mesh.additionalMasters, servers.isMultiple(of: 2) {
            notes.fail(
                further, "\(servers) servers tolerate no more failures than \(servers - 1)",
                fix: "use \(further.value + 1) for \(servers + 1) servers")
            return nil
        }
        // Kairos' own default is 2.
        let minimum = mesh.minimumNodes.flatMap { $0.value == 0 ? nil : $0.value } ?? 2
        let policy = BootstrapPolicy(voterLimit: max(minimum, servers), servers: servers)
        guard policy.problems.isEmpty else {
            let source = minimum >= servers ? mesh.minimumNodes : mesh.additionalMasters
            let limit = BootstrapPolicy.voterLimitMaximum
            if let source {
                notes.fail(
                    source, "\(source.value) machines are too many to elect a founder",
                    fix: "use at most \(limit - 1); any number can join later")
            }
            return nil
        }
        return policy
    }

    // MARK: - Options

    func options(_ config: CloudConfig, hasToken: Bool, _ notes: inout KairosDiagnostics)
        -> [NodeOption: Setting]
    {
        var options: [NodeOption: Setting] = [:]
        func set(_ option: NodeOption, _ value: String, _ location: YAMLLocation?) {
            options[option] = Setting(
                option: option, values: [value], path: location?.file ?? "cloud-config",
                line: location?.line)
        }
        if let dns = mesh.dns { set(.dnsIntegration, dns.value ? "auto" : "off", dns.location) }
        if let disabled = mesh.disablesDHT, disabled.value { set(.dht, "off", disabled.location) }
        if let level = mesh.logLevel { set(.logLevel, level.value, level.location) }
        let role = role(&notes)
        if hasToken, isAutomatic, let cluster = cluster(config, &notes) {
            set(.cluster, cluster, nil)
            if let role, let source = mesh.role { set(.role, role, source.location) }
            if let database = mesh.externalDatabase, !database.value.text.isEmpty {
                notes.fail(
                    database,
                    "an external database is not supported: the servers store the cluster's "
                        + "data", fix: "remove it")
            }
            if let source = [mesh.createsVPN, mesh.usesVPN].compactMap(\.self).first(where: {
                !$0.value
            }) {
                notes.warn(
                    source, "has no effect: cluster traffic always uses the mesh interface",
                    fix: "remove it")
            }
        } else if let created = mesh.createsVPN, !created.value {
            set(.interface, "none", created.location)
        }
        addEnvironment(to: &options, &notes)
        return options
    }

    private func role(_ notes: inout KairosDiagnostics) -> String? {
        guard let source = mesh.role else { return nil }
        switch source.value {
        case "", "none", "auto": return nil
        case "master", "master/ha", "master/clusterinit": return "server"
        case "worker": return "agent"
        default:
            notes.fail(
                source, "\(quoted(source.value)) is not a valid role",
                fix: "use master or worker, or remove it to have roles assigned automatically")
            return nil
        }
    }

    /// Selects the enabled distribution, or else the installed one, as provider-kairos does.
    private func cluster(_ config: CloudConfig, _ notes: inout KairosDiagnostics) -> String? {
        if config.k3s.isEnabled || config.k3sAgent.isEnabled { return "k3s" }
        if config.k0s.isEnabled || config.k0sWorker.isEnabled { return "k0s" }
        if machine.hasK3s { return "k3s" }
        if machine.hasK0s { return "k0s" }
        if let chosen = NodeOption.cluster.environmentNames.compactMap({ environment[$0] }).first,
            chosen.value != "none"
        {
            return chosen.value
        }
        notes.warnings.append(
            ConfigError(
                path: "cloud-config",
                message:
                    "neither k3s nor k0s is installed, so this machine joins the mesh without a "
                    + "cluster",
                fix: "install one of them"))
        return nil
    }

    private static let proxyNames: Set = ["HTTPS_PROXY", "NO_PROXY", "HTTP_PROXY", "ALL_PROXY"]

    /// Returns the proxy variables in `p2p.vpn.env`, by name.
    func httpProxy(_ notes: inout KairosDiagnostics) -> [String: RedactedText] {
        let given = mesh.environment.filter {
            Self.proxyNames.contains($0.name.uppercased()) && !$0.value.isEmpty
        }
        guard given.contains(where: { ["HTTPS_PROXY", "https_proxy"].contains($0.name) }) else {
            for source in given {
                notes.warn(source, "has no effect without HTTPS_PROXY", fix: "set HTTPS_PROXY too")
            }
            return [:]
        }
        return Dictionary(given.map { ($0.name, RedactedText($0.value)) }) { $1 }
    }

    /// Applies the edgevpn variables in `p2p.vpn.env`.
    private func addEnvironment(
        to options: inout [NodeOption: Setting], _ notes: inout KairosDiagnostics
    ) {
        var values = environment.mapValues(\.value).filter {
            !Self.proxyNames.contains($0.key.uppercased())
        }
        // provider-kairos turns DHCP on by default (internal/provider/p2p.go), so machines may share
        // a cloud-config that sets ADDRESS.
        let negotiates =
            values.removeValue(forKey: "DHCP").map { parseBoolean($0) ?? false } ?? true
        if negotiates, let address = environment["ADDRESS"] {
            values["ADDRESS"] = nil
            notes.warn(
                address, "has no effect: addresses are assigned automatically",
                fix: "remove it, or set DHCP: \"false\" to give this machine that address")
        }
        let variables = EnvironmentSettings(values, isWhole: false)
        for (option, setting) in variables.settings where option != .token {
            guard let location = environment[setting.path]?.location else { continue }
            var setting = setting
            setting.path = location.file
            setting.line = location.line
            options[option] = setting
        }
        for name in variables.idle + variables.unknown {
            guard let source = environment[name] else { continue }
            notes.warn(
                source, "has no effect: edgevpn-swift has no equivalent setting", fix: "remove it")
        }
    }
}
