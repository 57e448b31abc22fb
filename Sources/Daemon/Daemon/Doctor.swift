import Configuration
import DataPlane
import HTTPAPI
import HostNetwork
import MeshBase
import MeshNode
import NetAddress
import Operations
import ProcessSupport

/// Obtains a diagnosis of this machine, whether or not its node is running.
package enum Doctor {
    /// Long enough for the node's probes, if every DNS server times out.
    package static let diagnosisTimeout: Duration = .seconds(60)

    /// - Parameter client: has a short timeout, which detects a hung node.
    /// - Parameter slowClient: reaches the same node, with ``diagnosisTimeout``.
    package static func report(client: APIClient, slowClient: APIClient) async -> DoctorReport {
        do throws(APIClientError) {
            let status = try await client.ask(ShowStatus())
            let report = try await slowClient.ask(RunDoctor())
            return DoctorReport(
                hostname: report.hostname,
                findings: report.findings
                    + nextStartFindings(client, mesh: status.mesh?.id, besides: report.findings))
        } catch {
            let ciphers = (try? CipherSelection.make().map(PacketCipherModel.init)) ?? []
            return DoctorReport(
                hostname: machineHostname(),
                findings: findings(for: error, at: client.address)
                    + Diagnosis.findingsWithoutNode(ciphers: ciphers, resolver: ResolverReport()))
        }
    }

    /// The node cannot check this itself, because it has dropped the privilege to read the token.
    private static func nextStartFindings(
        _ client: APIClient, mesh: String?, besides known: [Diagnostic]
    )
        -> [Diagnostic]
    {
        guard client.address == DaemonOptions.defaultAPI,
            let service = StoppedService.observe(runningMesh: mesh),
            service.isRunning
        else { return [] }
        // The node reports these two itself.
        let isKnown = known.contains { $0.has(.reloadFailed) || $0.has(.apiGroupMissing) }
        return service.nextStartFindings.filter { !isKnown || !$0.has(.configInvalid) }
    }

    private static func findings(for error: APIClientError, at address: APIAddress) -> [Diagnostic]
    {
        let code: FindingCode =
            switch error {
            case .unreachable: .nodeUnreachable
            case .forbidden: .nodeForbidden
            case .timedOut: .nodeUnresponsive
            case .invalidResponse, .answered: .nodeRequestFailed
            }
        let finding = Diagnostic(code, .problem, error.message.text, remedy: remedy(for: error))
        // A service that keeps failing opens its socket for a moment at each start.
        let installed = SettingsLoader(flags: [:], configFile: InstalledService.configFile)
        guard [.nodeUnreachable, .nodeUnresponsive].contains(code),
            [DaemonOptions.defaultAPI, DefaultAPIAddress.forCommands, installed.apiAddress]
                .contains(address),
            let service = StoppedService.observe(),
            code == .nodeUnreachable || !service.failures.isEmpty
        else {
            return [finding]
        }
        return service.findings(explaining: finding)
    }

    private static func remedy(for error: APIClientError) -> Remedy {
        guard case .timedOut = error else { return Remedy(.manual(error.message.fix)) }
        let service = ServiceCommands.current
        return Remedy(.manual(service.logAdvice))
            .or(service.restart.map { .shell($0) } ?? .restartNode(), "if the problem persists")
    }
}
