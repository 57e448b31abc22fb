import ClusterModel
import Cryptography
import MeshBase
import NetAddress

/// Everything that a node can request of its datastore. ``DatastoreAccess`` describes each case.
///
/// In the sandbox, these cross from the network process to root, so no case selects a command, a
/// configuration or a file to write.
package enum DatastoreRequest: Codable, Sendable {
    /// A command of the coordinator, whose report follows later.
    case execute(HostCommand)
    /// A step of a restore or an upgrade.
    case maintain(MaintenanceTask)
    case yieldLeadership
    case shutDown
    case setPaused(Bool)

    case takeSnapshot
    case saveSnapshot
    case listSnapshots
    case listPreviousData
    case listProblems
    case maintenanceReport
    case updateCertificate(node: NodeID, ipv6: IPAddress, dnsName: String)
    case etcdClientAccess
    case issueCertificate([UInt8], for: KubernetesUser)

    case cluster

    case appendBackupSection(fileKey: [UInt8])
    case prepareSeed(SeedSource, keeps: Bool)
    case rebuildOrigin
    case listNewerData(RebuildOrigin)
    case planAdoption
    /// `member` is a name in the datastore.
    case listStrandedPods(member: String)
    case hasPods(namespace: String, labels: [String: String])

    /// Whether every text is safe where it ends up: in a configuration file, a certificate, a
    /// `key=value` line or an argument list.
    package var isValid: Bool {
        switch self {
        case .execute(let command): command.isValid
        case .maintain(let task): task.isValid
        case .updateCertificate(_, _, let name): isSafeName(name)
        case .issueCertificate(let request, let user): request.count <= 4_096 && user.isValid
        case .appendBackupSection(let key): key.count == SecretBytes.count
        case .prepareSeed(.backup(let path, let key), _):
            isSafeArgument(path) && key.count == SecretBytes.count
        case .prepareSeed(.snapshot(let path, let secrets), _):
            isSafeArgument(path) && isSafeArgument(secrets ?? "")
        case .yieldLeadership, .saveSnapshot, .listSnapshots, .listPreviousData, .planAdoption: true
        case .rebuildOrigin, .listNewerData, .listProblems, .listStrandedPods, .hasPods: true
        case .shutDown, .setPaused, .takeSnapshot, .maintenanceReport, .etcdClientAccess, .cluster:
            true
        }
    }

    /// Whether a snapshot, a backup or a new history would get this server's present data.
    var copiesPresentData: Bool {
        switch self {
        case .takeSnapshot, .saveSnapshot, .maintain(.saveUpgradeSnapshot), .appendBackupSection:
            true
        case .maintain(.checkSnapshot(let snapshot, _)): snapshot == nil
        default: false
        }
    }
}

extension MaintenanceTask {
    fileprivate var isValid: Bool {
        switch self {
        case .save(let note): isSafeArgument(note.snapshot) && note.excluded.allSatisfy(isSafeName)
        case .checkSnapshot(let path, _), .reset(let path, _): isSafeArgument(path ?? "")
        case .checkBinary(let path, _), .install(let path, _): isSafeArgument(path)
        case .proveUpgrade(let request, _): isSafeArgument(request.path)
        case .inspect, .checkStopped, .proveRestore, .hold, .discard, .resume, .readLog, .commit,
            .checkReady,
            .readInstalledVersion, .saveUpgradeSnapshot, .revert, .restart, .readKubelet,
            .readReport:
            true
        }
    }
}

extension HostCommand {
    fileprivate var isValid: Bool {
        switch self {
        case .found(let identity, _, _, _), .makeRequest(let identity): identity.isValid
        case .admit(let admission): admission.joiner.isValid
        case .startJoined(let grant), .startAgent(let grant): grant.identity.isValid
        case .probe(_, let site, _): site.map(SiteFact.isValidName) ?? true
        case .moveLeader(let move):
            if case .placement(_, let site) = move.cause {
                SiteFact.isValidName(site)
            } else {
                true
            }
        // Another program may have added the member, under any name.
        case .expel(let identity, _, _): isSafeArgument(identity.name)
        case .inspect, .extendDeadline, .release, .stop, .setAside, .adopt, .restartExisting,
            .evict, .retire, .shareSecret, .acceptSecret, .step:
            true
        }
    }
}

extension HostIdentity {
    fileprivate var isValid: Bool { isSafeName(name) && isSafeName(dnsName) && ipv4.isIPv4 }
}

/// Whether `text` has only the characters of a hostname, and is not an option or a relative path.
package func isSafeName(_ text: String) -> Bool {
    text.utf8.count <= 320 && !text.hasPrefix("-") && !text.hasPrefix("..")
        && text.unicodeScalars.allSatisfy {
            $0.isASCII
                && ($0.properties.isAlphabetic || "0123456789-_.".unicodeScalars.contains($0))
        }
}

/// Whether `text` fits on one line and in a path, and is not an option.
private func isSafeArgument(_ text: String) -> Bool {
    text.utf8.count < 4_096 && text.utf8.first != UInt8(ascii: "-")
        && text.utf8.allSatisfy { $0 >= 0x20 }
}
