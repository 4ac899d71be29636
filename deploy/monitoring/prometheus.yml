# Sample Prometheus configuration. Enter your nodes and a user with the role monitor.
global:
  scrape_interval: 15s
rule_files:
  - alerts.yml
scrape_configs:
  - job_name: quorate
    params:
      per_object: ["true"] # export each queue and topic, up to max_objects
    basic_auth:
      username: monitor
      password_file: /etc/prometheus/quorate.password
    honor_labels: true # a node's own label broker takes precedence over the one below
    static_configs:
      - targets: [node1:8161, node2:8161, node3:8161]
      # With several clusters, list each one with its brokerName. An alert then fires if one whole cluster is unreachable.
      # - targets: [node1:8162, node2:8162, node3:8162]
      #   labels: {broker: billing}
