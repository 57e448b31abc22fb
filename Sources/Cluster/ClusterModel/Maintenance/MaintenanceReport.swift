import MeshBase

/// A machine's maintenance status, such as missed snapshots and expiring certificates. Every
/// machine publishes its own, so that `status` and `doctor` can show it on any node.
package struct MaintenanceReport: Codable, Hashable, Sendable {
    /// In seconds. K3s renews within 120 days of expiry, and its releases before May 2025 within
    /// 90 (`CertificateRenewDays` in pkg/daemons/config/types.go).
    package static let renewalWindow: UInt64 = 60 * 86_400

    /// In the ledger bucket `cluster`.
    package static let key = "upkeep"

    /// Seconds since 1970; `nil` while there is none, and on agents.
    package var newestSnapshot: UInt64?
    /// Whether snapshots are taken at all.
    package var takesSnapshots = true
    /// When this machine began to store datastore data; `nil` on agents.
    package var since: UInt64?
    /// The longest time between two snapshots, in seconds.
    package var interval: UInt32 = MaintenanceReport.k3sInterval
    /// The earliest expiry among the certificates that K3s renews at startup.
    package var certificateExpiry: UInt64?
    /// The path of that certificate. Earlier releases do not publish it.
    package var certificateFile: String = ""
    /// The earliest CA expiry. K3s issues CAs for ten years and never renews them.
    package var caExpiry: UInt64?
    /// Whether K3s has run for a while and has no container images, imported or pulled.
    package var lacksImages = false
    /// Whether only a new system image can replace the K3s binary. Earlier releases do not publish it.
    package var isBinaryReadOnly: Bool = false
    /// The datastore's version, such as `v1.32.4+k3s1`.
    package var version = ""

    /// By default, K3s takes snapshots at 0:00 and 12:00.
    package static let k3sInterval: UInt32 = 12 * 3_600
    private static let versionLimit = 64
    /// The end of the year 9999. Later times are ignored, which also prevents overflow.
    package static let lastTime: UInt64 = 253_402_300_799
    private static let day: UInt64 = 86_400
    /// The warning period. An operator who checks weekly sees the warning at least three times.
    package static let notice = 30 * day

    package init() {}

    // A later release may append fields.

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(UInt8(1))
        let flags: [UInt8] = [
            takesSnapshots ? 1 : 0, lacksImages ? 2 : 0, isBinaryReadOnly ? 4 : 0,
        ]
        writer.write(flags.reduce(0, |))
        writer.write(interval)
        for time in [newestSnapshot, since, certificateExpiry, caExpiry] {
            writer.write(time ?? 0)
        }
        writer.write(shortText: version, limit: MaintenanceReport.versionLimit)
        if !certificateFile.isEmpty { writer.write(shortText: certificateFile, limit: 255) }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() >= 1 else { throw .field("version") }
        let flags = try reader.readByte()
        takesSnapshots = flags & 1 != 0
        lacksImages = flags & 2 != 0
        isBinaryReadOnly = flags & 4 != 0
        interval = try reader.readUInt32()
        var times: [UInt64?] = []
        for _ in 0..<4 {
            let time = try reader.readUInt64()
            times.append(time == 0 || time > Self.lastTime ? nil : time)
        }
        (newestSnapshot, since, certificateExpiry, caExpiry) = (
            times[0], times[1], times[2], times[3]
        )
        version = try reader.readShortText()
        certificateFile = (try? reader.readShortText()) ?? ""
    }
}

/// A condition that will cause a failure unless an operator acts. The API publishes it under this
/// name, with these fields.
package struct UpkeepFinding: Codable, Hashable, Sendable {
    /// One sentence without a final period.
    package var problem: String
    package var remedy: String

    package init(_ diagnostic: Diagnostic) {
        problem = diagnostic.text
        remedy = diagnostic.remedy.text
    }
}

extension MaintenanceReport {
    /// - Parameters:
    ///   - now: seconds since 1970 by this machine's clock.
    ///   - host: the machine's name.
    ///   - restart: when ``CertificateRenewal`` last restarted K3s there.
    package func findings(at now: UInt64, host: String, restart: UInt64? = nil) -> [Diagnostic] {
        [
            snapshotFinding(now, host),
            renewalFinding(now, host, restart) ?? certificateFinding(now, host),
            caExpiryFinding(now), imagesFinding(host),
        ].compactMap { $0 }
    }

    /// Returns a finding if the machines run different K3s versions.
    ///
    /// - Parameter hasImages: whether any machine has ``isBinaryReadOnly``.
    package static func versionFinding(
        _ versions: [(host: String, version: String)], hasImages: Bool = false
    ) -> Diagnostic? {
        let hosts = Dictionary(grouping: versions.filter { !$0.version.isEmpty }, by: \.version)
        guard hosts.count > 1 else { return nil }
        let groups = hosts.keys.sorted().map { version in
            "\(version) on \((hosts[version] ?? []).map(\.host).sorted().joined(separator: ", "))"
        }
        return Diagnostic(
            .upkeep, "K3s versions differ: \(groups.joined(separator: " and "))",
            remedy: Remedy(
                hasImages
                    ? .manual(
                        "upgrade the system image on the machines with the older version, servers "
                            + "first and one at a time")
                    : .local(.upgrade, on: .server)))
    }

    private func imagesFinding(_ host: String) -> Diagnostic? {
        guard lacksImages else { return nil }
        return Diagnostic(
            .upkeep, "K3s on \(host) has no container images and cannot pull any",
            remedy: Remedy(
                .local(.installImages, on: target(host)),
                "if it has no Internet access, and FILE has the images for its K3s version"
            ).then(restartK3s(host)))
    }

    private func snapshotFinding(_ now: UInt64, _ host: String) -> Diagnostic? {
        guard let since else { return nil }
        guard takesSnapshots else {
            return Diagnostic(
                .upkeep, "datastore snapshots are disabled on \(host)",
                remedy: Remedy(
                    .manual("remove `etcd-disable-snapshots` from the K3s configuration there")
                ).then(restartK3s(host)))
        }
        // Report only after two consecutive missed snapshots.
        let limit = 2 * UInt64(interval) + 3_600
        let last = max(newestSnapshot ?? 0, since)
        guard now > last, now - last > limit else { return nil }
        let age = newestSnapshot.map {
            "is \(MaintenanceReport.words(now > $0 ? now - $0 : 0)) old"
        }
        return Diagnostic(
            .upkeep, "the latest datastore snapshot on \(host) \(age ?? "is missing")",
            remedy: Remedy(.manual("free disk space there"), "if its disk is full").or(
                .manual("search the datastore log there for `snapshot`")))
    }

    private func renewalFinding(_ now: UInt64, _ host: String, _ restart: UInt64?) -> Diagnostic? {
        // The report follows the restart within half an hour.
        guard let restart, let end = certificateExpiry, !certificateFile.isEmpty,
            end < min(now, restart) + MaintenanceReport.renewalWindow,
            max(now, restart) - min(now, restart) > 1_800
        else { return nil }
        let state = end <= now ? "has expired" : "expires in \(Self.words(end - now))"
        return Diagnostic(
            .upkeep, "a K3s certificate on \(host) \(state), and a restart did not renew it",
            remedy: Remedy(.manual("correct the clocks there and on the servers"))
                .or(
                    .shell("rm -- \(certificateFile.shellQuoted)", on: target(host)),
                    "if they are right"
                )
                .then(restartK3s(host)))
    }

    private func certificateFinding(_ now: UInt64, _ host: String) -> Diagnostic? {
        guard let end = certificateExpiry, end < now + MaintenanceReport.notice else { return nil }
        return Diagnostic(
            .upkeep,
            end <= now
                ? "K3s certificates on \(host) have expired"
                : "K3s certificates on \(host) expire in \(MaintenanceReport.words(end - now))",
            remedy: Remedy(restartK3s(host)))
    }

    private func caExpiryFinding(_ now: UInt64) -> Diagnostic? {
        guard let end = caExpiry, end < now + MaintenanceReport.notice else { return nil }
        return Diagnostic(
            .upkeep,
            end <= now
                ? "the cluster CA has expired"
                : "the cluster CA expires in \(MaintenanceReport.words(end - now))",
            remedy: Remedy(.manual("follow the K3s manual for `k3s certificate rotate-ca`")))
    }

    private func target(_ host: String) -> Remedy.Target {
        .machine(Remedy.Machine(nil, name: host))
    }

    private func restartK3s(_ host: String) -> Remedy.Action {
        .restartDatastore([Remedy.Machine(nil, name: host)])
    }

    /// Formats a duration, such as `3 days`, `5 h` or `20 min`.
    package static func words(_ seconds: UInt64) -> String {
        switch seconds {
        case (2 * day)...: "\(seconds / day) days"
        case 7_200...: "\(seconds / 3_600) h"
        default: "\(seconds / 60) min"
        }
    }
}
