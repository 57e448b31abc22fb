import JSONCoding
import Configuration
import Daemon
import HTTPAPI
import LinuxIO
import MeshBase
import MeshNode
import Operations
import ProcessSupport

/// The text for a bug report. A part that cannot be collected states why, and the others remain.
///
///     node's API, files, programs -> sections -> Redactor -> printable -> Masker
package struct SupportReport: Sendable {
    private var sections: [(title: String, text: String)] = []
    private let status: StatusModel?
    private let host: HostSources
    private var remoteNames: [String] = []

    /// - Parameter client: `nil` if the node is known not to be running.
    /// - Parameter loader: supplies the options of a node that does not respond.
    package init(client: APIClient?, slowClient: APIClient, loader: SettingsLoader) async {
        status = try? await client?.ask(ShowStatus())
        let node = status == nil ? nil : client
        let running = try? await node?.ask(ShowConfig())
        let active = running?.options.compactMap { model -> (NodeOption, [String])? in
            let values = model.restartPending ? model.runningValues : model.values
            return NodeOption(rawValue: model.name).map { ($0, values ?? []) }
        }
        host = HostSources(
            options: active.map { Dictionary($0) { first, _ in first } }
                ?? loader.uncheckedSettings,
            configFiles: running?.files ?? [])

        add("Versions", versions)
        if let client {
            let report = await Doctor.report(client: client, slowClient: slowClient)
            add("Diagnostics", report.findings.map(Self.line).joined(separator: "\n"))
        }
        do throws(CommandFailure) {
            let config = if let running { running } else { try loader.show() }
            add("Configuration", Self.text(of: config))
        } catch {
            add("Configuration", error.description)
        }
        if let node, let status { await addState(of: node, status) }
        sections += host.sections
    }

    /// Collects what another machine's node reports. Its files and firewall rules are not available.
    package init(remote node: APIClient) async throws(APIClientError) {
        let (status, config) = (try await node.ask(ShowStatus()), try await node.ask(ShowConfig()))
        self.status = status
        // The other machine must not choose which local files are read.
        host = HostSources(options: [:], configFiles: [])
        remoteNames =
            HostSources(
                options: Dictionary(
                    config.options.compactMap { model in
                        NodeOption(rawValue: model.name).map { ($0, model.values ?? []) }
                    }
                ) { $1 }, configFiles: []
            ).names
        add("Machine", "\(status.node.hostname), version \(status.node.version)")
        await add("Diagnostics", from: node, RunDoctor()) {
            $0.findings.map(Self.line).joined(separator: "\n")
        }
        add("Configuration", Self.text(of: config))
        await addState(of: node, status)
    }

    package init(combining reports: [SupportReport]) {
        (status, host) = (reports.first?.status, HostSources(options: [:], configFiles: []))
        (sections, remoteNames) = (reports.flatMap(\.sections), reports.flatMap(\.names))
    }

    private mutating func addState(of node: APIClient, _ status: StatusModel) async {
        add("Status", Self.json(status))
        await add("Cluster", from: node, ShowCluster(), Self.json)
        await add("Cluster maintenance", from: node, ShowMaintenance(), Self.json)
        await add("Log of the running node", from: node, ListLogs()) { log in
            log.records.map { "\($0.time) \($0.line(in: .text))" }.joined(separator: "\n")
        }
    }

    /// Whether the node responded.
    package var isNodeRunning: Bool { status != nil }

    /// - Parameter isMasked: whether to replace addresses and names with labels.
    package func text(isMasked: Bool) -> String {
        let ids = status.map { [$0.node.id] + $0.peers.map(\.id) } ?? []
        var redactor = Redactor(nodeIDs: Set(ids))
        host.teach(&redactor)
        let text = sections.map { section in
            let body = redactor.redact(section.text).replacing("\t", with: "    ").printableLines
            return "== \(section.title) ==\n\(body.joined(separator: "\n"))\n"
        }.joined(separator: "\n")
        guard isMasked else { return text }
        var masker = Masker(names: names)
        return masker.mask(text)
    }

    private var names: [String] {
        var names = host.names + remoteNames
        guard let status else { return names }
        names += [status.node.hostname, status.mesh?.name].compactMap { $0 }
        names += status.peers.compactMap(\.hostname)
        return names + (status.guests ?? []).map(\.name)
    }

    private var versions: String {
        """
        created: \(LogRecord(.info, "", at: SystemClock.wall()).time)
        command: \(productVersion) (protocol release \(ProtocolRelease.current.rawValue))
        node: \(status?.node.version ?? "not responding")
        \(host.versions)
        """
    }

    private mutating func add(_ title: String, _ text: String) {
        sections.append((title, text))
    }

    private mutating func add<Action: Operation>(
        _ title: String, from node: APIClient, _ operation: Action,
        _ text: (Action.Answer) -> String
    ) async {
        do throws(APIClientError) {
            add(title, text(try await node.ask(operation)))
        } catch {
            add(title, CommandFailure(error).description)
        }
    }

    private static func json(_ value: some Encodable) -> String {
        String(decoding: (try? encodeJSON(value, pretty: true)) ?? [], as: UTF8.self)
    }

    private static func line(_ finding: Diagnostic) -> String {
        "\(finding.level) [\(finding.code)] \(finding.text)" + (finding.fix.map { "; \($0)" } ?? "")
    }

    private static func text(of config: ConfigModel) -> String {
        let rows = config.options.map { option in
            [
                option.name, option.location ?? option.source,
                (option.values?.joined(separator: ", ") ?? option.defaultValue)
                    + (option.restartPending ? " (restart pending)" : ""),
            ]
        }
        return ([table(["OPTION", "SOURCE", "VALUE"], rows)] + config.notes).joined(separator: "\n")
    }
}
