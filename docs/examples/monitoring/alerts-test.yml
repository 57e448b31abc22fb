# Tests for alerts.yml: promtool test rules alerts-test.yml
rule_files:
  - alerts.yml
evaluation_interval: 1m

tests:
  - name: A healthy mesh fires no alert
    interval: 1m
    input_series:
      - {series: 'edgevpn_cluster_has_quorum{job="edgevpn", instance="alpha"}', values: 1x30}
      - {series: 'edgevpn_cluster_servers{job="edgevpn", instance="alpha"}', values: 3x30}
      - {series: 'edgevpn_cluster_servers_responding{job="edgevpn", instance="alpha"}', values: 3x30}
      - {series: 'edgevpn_cluster_available{job="edgevpn", instance="alpha"}', values: 1x30}
      - {series: 'up{job="edgevpn", instance="alpha"}', values: 1x30}
      - {series: 'edgevpn_cluster_snapshot_age_seconds{job="edgevpn", instance="alpha"}', values: 86400x30}
      - {series: 'edgevpn_cluster_certificate_expiry_timestamp_seconds{job="edgevpn", instance="alpha", kind="leaf"}', values: 2700000x30}
      - {series: 'edgevpn_doctor_findings{job="edgevpn", instance="alpha", code="peer-relayed", level="note"}', values: 1x30}
      - {series: 'edgevpn_exit_up{job="edgevpn", instance="alpha", family="IPv4"}', values: 1x30}
      - {series: 'edgevpn_exit_up{job="edgevpn", instance="alpha", family="IPv6"}', values: 0x30}
      - {series: 'edgevpn_peer_loss_ratio{job="edgevpn", instance="alpha", peer="beta"}', values: 0.125x30}
      - {series: 'edgevpn_peer_up{job="edgevpn", instance="alpha", peer="gamma"}', values: 0x30}
      - {series: 'edgevpn_peer_up{job="edgevpn", instance="beta", peer="gamma"}', values: 1x30}
    promql_expr_test:
      - expr: &firing count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: []

  - name: The loss of two servers fires the critical alert after a minute
    interval: 1m
    input_series:
      - {series: 'edgevpn_cluster_has_quorum{job="edgevpn", instance="alpha"}', values: 1x4 0x25}
      - {series: 'edgevpn_cluster_servers{job="edgevpn", instance="alpha"}', values: 3x30}
      - {series: 'edgevpn_cluster_servers_responding{job="edgevpn", instance="alpha"}', values: 3x4 1x25}
      - {series: 'edgevpn_cluster_available{job="edgevpn", instance="alpha"}', values: 1x4 0x25}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: []
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="EdgeVPNQuorumLost"}', value: 1}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="EdgeVPNQuorumLost"}', value: 1}
          - {labels: '{alertname="EdgeVPNServerDown"}', value: 1}
          - {labels: '{alertname="EdgeVPNClusterUnavailable"}', value: 1}

  - name: A node that is cut off does not report a lost quorum
    interval: 1m
    input_series:
      - {series: 'edgevpn_cluster_has_quorum{job="edgevpn", instance="alpha"}', values: 0x30}
      - {series: 'edgevpn_cluster_servers{job="edgevpn", instance="alpha"}', values: 3x30}
      - {series: 'edgevpn_cluster_servers_responding{job="edgevpn", instance="alpha"}', values: 1x30}
      - {series: 'edgevpn_cluster_available{job="edgevpn", instance="alpha"}', values: 0x30}
      - {series: 'edgevpn_cluster_has_quorum{job="edgevpn", instance="beta"}', values: 1x30}
      - {series: 'edgevpn_cluster_servers{job="edgevpn", instance="beta"}', values: 3x30}
      - {series: 'edgevpn_cluster_servers_responding{job="edgevpn", instance="beta"}', values: 2x30}
      - {series: 'edgevpn_cluster_available{job="edgevpn", instance="beta"}', values: 1x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="EdgeVPNServerDown"}', value: 1}
          - {labels: '{alertname="EdgeVPNClusterUnavailable"}', value: 1}

  - name: A backup problem fires one alert, and a note about backups fires none
    interval: 1m
    input_series:
      - {series: 'edgevpn_doctor_findings{job="edgevpn", instance="alpha", code="backup-old", level="problem"}', values: 1x30}
      - {series: 'edgevpn_doctor_findings{job="edgevpn", instance="beta", code="backup-old", level="problem"}', values: 1x30}
      - {series: 'edgevpn_doctor_findings{job="edgevpn", instance="alpha", code="backup-denied", level="note"}', values: 1x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="EdgeVPNBackupProblem"}', value: 1}

  - name: Each lasting fault fires its alert
    interval: 1m
    input_series:
      - {series: 'up{job="edgevpn", instance="alpha"}', values: 0x30}
      - {series: 'edgevpn_cluster_snapshot_age_seconds{job="edgevpn", instance="alpha"}', values: 93600x30}
      - {series: 'edgevpn_cluster_certificate_expiry_timestamp_seconds{job="edgevpn", instance="alpha", kind="leaf"}', values: 2500000x30}
      - {series: 'edgevpn_doctor_findings{job="edgevpn", instance="alpha", code="state-not-saved", level="problem"}', values: 1x30}
      - {series: 'edgevpn_exit_up{job="edgevpn", instance="alpha", family="IPv4"}', values: 0x30}
      - {series: 'edgevpn_exit_up{job="edgevpn", instance="alpha", family="IPv6"}', values: 0x30}
      - {series: 'edgevpn_peer_loss_ratio{job="edgevpn", instance="alpha", peer="beta"}', values: 0.25x30}
      - {series: 'edgevpn_peer_up{job="edgevpn", instance="alpha", peer="gamma"}', values: 0x30}
      - {series: 'edgevpn_peer_up{job="edgevpn", instance="beta", peer="gamma"}', values: 0x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples: []
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="EdgeVPNNodeDown"}', value: 1}
          - {labels: '{alertname="EdgeVPNSnapshotOld"}', value: 1}
          - {labels: '{alertname="EdgeVPNCertificateExpiring"}', value: 1}
          - {labels: '{alertname="EdgeVPNDoctorProblem"}', value: 1}
          - {labels: '{alertname="EdgeVPNExitNodeDown"}', value: 1}
          - {labels: '{alertname="EdgeVPNPathLossy"}', value: 1}
          - {labels: '{alertname="EdgeVPNPeerDown"}', value: 1}
