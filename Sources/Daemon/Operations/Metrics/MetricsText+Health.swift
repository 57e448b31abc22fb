import ClusterModel
import MeshBase
import MeshNode

extension MetricsText {
    mutating func addCluster(_ cluster: ClusterModel) {
        begin("edgevpn_cluster_phase", .gauge, "1 for this node's phase, and 0 for the others.")
        for phase in ClusterModel.Phase.allCases {
            add(flag: phase == cluster.phase, ["phase": phase.rawValue])
        }
        if cluster.phase != .none || cluster.offSiteBackupAgeSeconds != nil {
            begin(
                "edgevpn_cluster_off_site_backup_age_seconds", .gauge,
                "Age of the newest backup at a site without servers.")
            add(cluster.offSiteBackupAgeSeconds)
        }
        guard cluster.phase != .none else { return }
        begin("edgevpn_cluster_available", .gauge, "1 if this machine can use the cluster.")
        add(flag: cluster.works)
        begin("edgevpn_cluster_has_quorum", .gauge, "1 if a majority of the servers responds.")
        if let servers = cluster.servers, let responding = cluster.serversResponding {
            add(flag: Majority(responding, of: servers).isMet)
        }
        begin("edgevpn_cluster_servers", .gauge, "Voting members of the datastore.")
        add(cluster.servers)
        begin("edgevpn_cluster_servers_responding", .gauge, "Voting members that respond.")
        add(cluster.serversResponding)
        begin("edgevpn_cluster_agents", .gauge, "Agents of the cluster.")
        add(cluster.agents?.count)
        begin(
            "edgevpn_cluster_snapshot_age_seconds", .gauge,
            "Age of the newest snapshot on any reachable server.")
        add(cluster.snapshotAgeSeconds)
        begin(
            "edgevpn_cluster_certificate_expiry_timestamp_seconds", .gauge,
            "When the first certificate of this kind expires on any reachable machine.")
        add(cluster.certificateExpiryUnixSeconds, ["kind": "leaf"])
        add(cluster.caExpiryUnixSeconds, ["kind": "ca"])
    }

    mutating func addFindings(_ all: [Diagnostic]) {
        // A scrape sends no ping, so an idle tunnel would always be unproven.
        let findings = all.filter { !$0.has(.tunnelUnproven) }
        begin("edgevpn_doctor_problems", .gauge, "Problems that doctor finds without probing.")
        add(findings.count { $0.publishedLevel == .problem })
        begin("edgevpn_doctor_findings", .gauge, "Current problems and notes of doctor, by code.")
        for level in [Diagnostic.PublishedLevel.problem, .note] {
            let codes = Dictionary(
                grouping: findings.filter { $0.publishedLevel == level }, by: \.code)
            for (code, found) in codes.sorted(by: { $0.key < $1.key }) {
                add(found.count, ["code": code, "level": level.rawValue])
            }
        }
    }
}
