# Example: what Prometheus needs to watch a cluster of three hosts.
# `conclave manual operations/monitoring` has the steps.
rule_files: [conclave.rules.yml]

scrape_configs:
  - job_name: conclave        # the alerts look for this name
    scheme: https
    tls_config:
      ca_file: conclave/ca.pem
      cert_file: conclave/prometheus.pem
      key_file: conclave/prometheus.key
    static_configs:
      - targets: ["kms-1.example.org:7403", "kms-2.example.org:7403", "kms-3.example.org:7403"]
        labels: {cluster: example}
