# Use one job for each mesh: the alerts about the cluster combine the views of a job's nodes.
global:
  scrape_interval: 30s
  evaluation_interval: 30s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: edgevpn
    authorization:
      # A copy of api-token-read-only from the nodes' state directory.
      credentials_file: edgevpn-token
    static_configs:
      - targets: ["alpha.mesh.internal:8080", "beta.mesh.internal:8080", "gamma.mesh.internal:8080"]
