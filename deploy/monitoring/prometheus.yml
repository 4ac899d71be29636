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
    static_configs:
      - targets: [node1:8161, node2:8161, node3:8161]
