import Configuration
import Daemon
import Foundation
import HTTPAPI
import Kairos
import Logging
import MeshBase
import Operations
import ProcessSupport
import Storage
import Synchronization
import Testing

/// A configuration file, a state directory, and a node that records what it is asked to apply.
final class Machine: Sendable {
    let directory: String = NSTemporaryDirectory() + "/settings-\(UUID().uuidString.prefix(8))"
    let applied: Mutex<[DaemonOptions]> = Mutex([])
    let failure: Mutex<@Sendable (DaemonOptions) -> NodeServiceError?> = Mutex({ _ in nil })
    /// Kept, because a controller holds its lock for as long as a trial lasts.
    private let state: Mutex<StateDirectory?> = Mutex(nil)

    init() throws {
        try FileManager.default.createDirectory(
            atPath: "\(directory)/node.d", withIntermediateDirectories: true)
        try write(
            "node.yaml",
            """
            interface: none
            hostname: alpha
            state-dir: \(directory)/state
            token: \(EdgeVPNCompatibility.newToken())
            """)
    }

    deinit { try? FileManager.default.removeItem(atPath: directory) }

    var loader: SettingsLoader {
        SettingsLoader(flags: [:], configFile: "\(directory)/node.yaml", environment: [:])
    }

    func write(_ name: String, _ text: String) throws {
        try text.write(toFile: "\(directory)/\(name)", atomically: false, encoding: .utf8)
    }

    func stored() throws -> [String: [String]] {
        try OptionsFile.load(inDirectory: "\(directory)/state")
    }

    func start(policy: [String: [String]] = [:], trialTime: Duration = .seconds(3_600)) async throws
        -> SettingsController
    {
        let start = try await loader.prepareStart()
        let state = try self.state.withLock { state in
            let opened = try state ?? StateDirectory(StateLocation(path: "\(directory)/state"))
            state = opened
            return opened
        }
        return SettingsController(
            start, launched: start.config,
            directory: state,
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }, policy: policy,
            trialTime: trialTime
        ) { [self] options throws(NodeServiceError) in
            await Task.yield()
            if let error = failure.withLock({ $0(options) }) { throw error }
            applied.withLock { $0.append(options) }
        }
    }
}

extension OptionHistory.Author {
    static let laptop = Self(NodeID(.zero), hostname: "laptop")
}

extension SettingsController {
    func change(_ change: OptionChange) async throws(APIError) -> ConfigChangeModel {
        try await self.change(change, by: nil)
    }

    func reload() async throws(APIError) -> ConfigChangeModel { try await change(nil, by: nil) }

    func update(policy: [String: [String]]) async {
        await update(for: MeshObservation(policy: policy), at: .zero)
    }
}
