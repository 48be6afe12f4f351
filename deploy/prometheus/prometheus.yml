# Scrapes one Orrery cluster. See docs/operations/prometheus.md.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - orrery.rules.yml

scrape_configs:
  # The rules and the dashboard expect this job name.
  - job_name: orrery
    scheme: https
    # Uncomment these lines if the nodes' certificates come from a private CA.
    # tls_config:
    #   ca_file: orrery-ca.pem
    authorization:
      # A token whose identity has the metrics role in all namespaces.
      credentials_file: orrery.token
    # Keep Orrery's namespace label if service discovery adds one with the same name.
    honor_labels: true
    static_configs:
      # List every node, not a load balancer.
      - targets: [node1.example.com:7700, node2.example.com:7700, node3.example.com:7700]
        labels:
          cluster: production
