# Prometheus alert rules for edgevpn-swift. After a change, run `promtool test rules alerts-test.yml`.
groups:
  - name: edgevpn-cluster
    rules:
      # One node that is cut off also sees no quorum, so this fires only if no node sees one.
      - alert: EdgeVPNQuorumLost
        expr: max by (job) (edgevpn_cluster_has_quorum) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The cluster has lost its quorum. Run `edgevpn-swift doctor` to see which servers to start.
      - alert: EdgeVPNServerDown
        expr: min by (job) (edgevpn_cluster_servers - edgevpn_cluster_servers_responding) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A server of the cluster does not respond. Run `edgevpn-swift doctor` to see which.
      - alert: EdgeVPNClusterUnavailable
        expr: edgevpn_cluster_available == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use the cluster. Run `edgevpn-swift cluster explain` there."
      # Two snapshots, 12 hours apart, were missed.
      - alert: EdgeVPNSnapshotOld
        expr: min by (job) (edgevpn_cluster_snapshot_age_seconds) > 25 * 3600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The newest datastore snapshot is more than 25 hours old. Check the servers' disks.
      # Every server reports the same finding, so this fires once for each cause.
      - alert: EdgeVPNBackupProblem
        expr: max by (job, code) (edgevpn_doctor_findings{level="problem", code=~"backup-.*"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Backups have stopped or are damaged ({{ $labels.code }}). Run `edgevpn-swift doctor` on a server.
      - alert: EdgeVPNServiceDown
        expr: max by (job, code) (edgevpn_doctor_findings{code=~"service-down|volume-without-node"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: An application has no running pod ({{ $labels.code }}). Run `edgevpn-swift doctor` on a server.
      - alert: EdgeVPNCertificateExpiring
        expr: min by (job, kind) (edgevpn_cluster_certificate_expiry_timestamp_seconds) - time() < 30 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A {{ $labels.kind }} certificate expires within 30 days. Run `edgevpn-swift doctor` for the fix.

  - name: edgevpn-mesh
    rules:
      - alert: EdgeVPNNodeDown
        expr: up{job=~"edgevpn.*"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Prometheus cannot scrape {{ $labels.instance }}.
      - alert: EdgeVPNDoctorProblem
        expr: edgevpn_doctor_findings{level="problem", code!~"backup-.*|service-down|volume-without-node"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports {{ $labels.code }}. Run `edgevpn-swift doctor` there."
      - alert: EdgeVPNExitNodeDown
        expr: max by (job, instance) (edgevpn_exit_up) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The exit node of {{ $labels.instance }} forwards no traffic.
      - alert: EdgeVPNPathLossy
        expr: edgevpn_peer_loss_ratio > 0.2
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The path from {{ $labels.instance }} to {{ $labels.peer }} loses more than 20% of its probes.
      - alert: EdgeVPNPeerDown
        expr: max by (job, peer) (edgevpn_peer_up) == 0
        for: 15m
        labels: {severity: info}
        annotations:
          summary: No node reaches {{ $labels.peer }}.
