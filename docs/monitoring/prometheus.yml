# Scrapes a secured cluster. Make the two files with
#   dfs secret show --ca > /etc/prometheus/dfs-ca.pem
#   dfs admin key new prometheus --grant metrics > /etc/prometheus/dfs.key
rule_files: [alerts.yml]

scrape_configs:
  - job_name: dfs-namenode
    scheme: https
    tls_config: {ca_file: /etc/prometheus/dfs-ca.pem}
    authorization: {credentials_file: /etc/prometheus/dfs.key}
    static_configs:
      # Any servers, with or without a vote; with five voters, at least five.
      - targets: ["host1:8000", "host2:8000", "host3:8000"]

  # DataNodes know no keys, so any NameNode asks them. The targets are their IDs.
  - job_name: dfs-datanode
    scheme: https
    tls_config: {ca_file: /etc/prometheus/dfs-ca.pem}
    authorization: {credentials_file: /etc/prometheus/dfs.key}
    static_configs:
      - {targets: [dn1], labels: {via: "host1:8000"}}
      - {targets: [dn2], labels: {via: "host2:8000"}}
      - {targets: [dn3], labels: {via: "host3:8000"}}
    relabel_configs:
      - {source_labels: [__address__], target_label: instance}
      - {source_labels: [__address__], target_label: __metrics_path__, replacement: "/nodes/$1/metrics"}
      - {source_labels: [via], target_label: __address__}
      - {action: labeldrop, regex: via}

  # Each server needs gateway: {metrics: ":9103"} in its config.yaml. That port asks for no key.
  - job_name: dfs-gateway
    static_configs:
      - targets: ["host1:9103", "host2:9103", "host3:9103"]
