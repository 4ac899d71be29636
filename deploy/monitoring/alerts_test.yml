# promtool test rules alerts_test.yml
rule_files: [alerts.yml]
evaluation_interval: 15s
tests:
  - name: a healthy cluster fires no alerts
    interval: 15s
    input_series:
      - {series: 'up{job="quorate", instance="n1"}', values: '1x240'}
      - {series: 'quorate_node_role{broker="b", instance="n1", role="master"}', values: '1x240'}
      - {series: 'quorate_node_role{broker="b", instance="n2", role="master"}', values: '0x240'}
      - {series: 'quorate_node_ready{broker="b", instance="n1"}', values: '1x240'}
      - {series: 'quorate_node_ready{broker="b", instance="n2"}', values: '1x240'}
      - {series: 'quorate_cluster_replicas{broker="b", instance="n1"}', values: '3x240'}
      - {series: 'quorate_cluster_quorum{broker="b", instance="n1"}', values: '2x240'}
      - {series: 'quorate_member_up{broker="b", instance="n1", member="n1"}', values: '1x240'}
      - {series: 'quorate_member_up{broker="b", instance="n1", member="n2"}', values: '1x240'}
      - {series: 'quorate_member_up{broker="b", instance="n1", member="n3"}', values: '1x240'}
      - {series: 'quorate_member_lag_seconds{broker="b", instance="n1", member="n2"}', values: '0.1x240'}
      - {series: 'quorate_disk_size_bytes{broker="b", instance="n1"}', values: '100x240'}
      - {series: 'quorate_disk_room_bytes{broker="b", instance="n1"}', values: '60x240'}
      - {series: 'activemq_broker_blocked_producers{broker="b", instance="n1"}', values: '0x240'}
      - {series: 'activemq_broker_messages_redirected_to_dlq_total{broker="b", instance="n1"}', values: '7x240'}
      - {series: 'activemq_queue_consumers{broker="b", instance="n1", destination="orders"}', values: '1x240'}
      - {series: 'activemq_queue_messages{broker="b", instance="n1", destination="orders"}', values: '1000+10x240'}
      - {series: 'quorate_certificate_expiry_timestamp_seconds{broker="b", instance="n1", subject="CN=n1"}', values: '8640000x240'}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 1h, exp_samples: []}

  - name: no master, and a master that only Prometheus cannot reach
    interval: 15s
    input_series:
      - {series: 'quorate_node_role{broker="lost", instance="n1", role="master"}', values: '1x10 0x30'}
      - {series: 'quorate_node_ready{broker="lost", instance="n1"}', values: '1x10 0x30'}
      - {series: 'quorate_cluster_replicas{broker="lost", instance="n1"}', values: '3x40'}
      - {series: 'quorate_node_role{broker="hidden", instance="n1", role="master"}', values: '0x40'}
      - {series: 'quorate_node_ready{broker="hidden", instance="n1"}', values: '1x40'}
      - {series: 'quorate_cluster_replicas{broker="hidden", instance="n1"}', values: '3x40'}
      - {series: 'quorate_node_role{broker="followed", instance="n1", role="master"}', values: '0x40'}
      - {series: 'quorate_node_ready{broker="followed", instance="n1"}', values: '0x40'}
      - {series: 'quorate_cluster_replicas{broker="followed", instance="n1"}', values: '3x40'}
      - {series: 'quorate_node_role{broker="followed", instance="far", role="master"}', values: '0x40'}
      - {series: 'quorate_node_role{broker="followed", instance="far", role="following"}', values: '1x40'}
      - {series: 'quorate_node_ready{broker="followed", instance="far"}', values: '1x40'}
      - {series: 'up{job="quorate", instance="n1"}', values: '1x10 0x30'}
    alert_rule_test:
      - eval_time: 5m
        alertname: QuorateNothingAnswers
        exp_alerts:
          - exp_labels: {job: quorate, severity: critical}
            exp_annotations:
              summary: "No node is reachable"
              description: "All nodes are down, or Prometheus cannot reach any of them."
      - eval_time: 5m
        alertname: QuorateNoMaster
        exp_alerts:
          - exp_labels: {broker: followed, severity: critical}
            exp_annotations:
              summary: "followed has no master and is not serving clients"
              description: "Run `quorate cluster status` on any node to see which nodes are down."
          - exp_labels: {broker: lost, severity: critical}
            exp_annotations:
              summary: "lost has no master and is not serving clients"
              description: "Run `quorate cluster status` on any node to see which nodes are down."

  - name: minimal quorum, a disconnected slave, a lagging slave and a broken bridge
    interval: 15s
    input_series:
      - {series: 'up{job="quorate", instance="n1"}', values: '1x200'}
      - {series: 'quorate_node_role{broker="b", instance="n1", role="master"}', values: '1x60'}
      - {series: 'quorate_cluster_replicas{broker="b", instance="n1"}', values: '3x60'}
      - {series: 'quorate_cluster_quorum{broker="b", instance="n1"}', values: '2x60'}
      - {series: 'quorate_member_up{broker="b", instance="n1", member="n1"}', values: '1x60'}
      - {series: 'quorate_member_up{broker="b", instance="n1", member="n2"}', values: '1x60'}
      - {series: 'quorate_member_up{broker="b", instance="n1", member="n3"}', values: '0x60'}
      - {series: 'quorate_member_lag_seconds{broker="b", instance="n1", member="n2"}', values: '90x60'}
      - {series: 'quorate_member_lag_seconds{broker="b", instance="n1", member="n3"}', values: '900x60'}
      - {series: 'quorate_member_diverged{broker="b", instance="n1", member="n3"}', values: '1x60'}
      - {series: 'quorate_bridge_up{broker="b", instance="n1", connector="east", remote="tcp://east:61616"}', values: '0x60'}
    promql_expr_test:
      - expr: count by (alertname, member) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="QuorateQuorumAtEdge"}', value: 1}
          - {labels: '{alertname="QuorateBridgeDown"}', value: 1}
          - {labels: '{alertname="QuorateSlaveAway", member="n3"}', value: 1}
          - {labels: '{alertname="QuorateNodeDiverged", member="n3"}', value: 1}
          - {labels: '{alertname="QuorateSlaveLags", member="n2"}', value: 1}

  - name: one node of three after a restore, a stalled standby site, and no scrape target
    interval: 15s
    input_series:
      - {series: 'quorate_node_role{broker="b", instance="n1", role="master"}', values: '1x60'}
      - {series: 'quorate_cluster_replicas{broker="b", instance="n1"}', values: '1x60'}
      - {series: 'quorate_cluster_configured_replicas{broker="b", instance="n1"}', values: '3x60'}
      - {series: 'quorate_cluster_quorum{broker="b", instance="n1"}', values: '1x60'}
      - {series: 'quorate_member_up{broker="b", instance="n1", member="n1"}', values: '1x60'}
      - {series: 'quorate_site_behind_seconds{broker="b", instance="far"}', values: '0+15x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="QuorateQuorumAtEdge"}', value: 1}
          - {labels: '{alertname="QuorateSiteBehind"}', value: 1}
          - {labels: '{alertname="QuorateNothingAnswers"}', value: 1}

  - name: one of two clusters is unreachable
    interval: 15s
    input_series:
      - {series: 'up{job="quorate", broker="orders", instance="n1:8161"}', values: '1x40'}
      - {series: 'up{job="quorate", broker="orders", instance="n2:8161"}', values: '0x40'}
      - {series: 'up{job="quorate", broker="billing", instance="n1:8162"}', values: '0x40'}
      - {series: 'up{job="quorate", broker="billing", instance="n2:8162"}', values: '0x40'}
    alert_rule_test:
      - eval_time: 5m
        alertname: QuorateNothingAnswers
        exp_alerts:
          - exp_labels: {job: quorate, broker: billing, severity: critical}
            exp_annotations:
              summary: "No node of billing is reachable"
              description: "All nodes are down, or Prometheus cannot reach any of them."

  - name: resources that are nearly exhausted
    interval: 15s
    input_series:
      - {series: 'up{job="quorate", instance="n1"}', values: '1x400'}
      - {series: 'up{job="quorate", instance="n3"}', values: '0x400'}
      - {series: 'quorate_disk_size_bytes{broker="b", instance="n1"}', values: '100000x400'}
      - {series: 'quorate_disk_room_bytes{broker="b", instance="n1"}', values: '5000x400'}
      - {series: 'quorate_disk_size_bytes{broker="b", instance="n2"}', values: '100000x400'}
      - {series: 'quorate_disk_room_bytes{broker="b", instance="n2"}', values: '60000-60x400'}
      - {series: 'activemq_broker_store_percent_usage{broker="b", instance="n1"}', values: '91x400'}
      - {series: 'quorate_certificate_expiry_timestamp_seconds{broker="b", instance="n1", subject="CN=n1"}', values: '864000x400'}
      - {series: 'process_open_fds{job="quorate", broker="b", instance="n1"}', values: '950x400'}
      - {series: 'process_max_fds{job="quorate", broker="b", instance="n1"}', values: '1000x400'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 95m
        exp_samples:
          - {labels: '{alertname="QuorateNodeDown", instance="n3"}', value: 1}
          - {labels: '{alertname="QuorateDiskNearlyFull", instance="n1"}', value: 1}
          - {labels: '{alertname="QuorateDiskFillsSoon", instance="n2"}', value: 1}
          - {labels: '{alertname="QuorateStoreNearlyFull", instance="n1"}', value: 1}
          - {labels: '{alertname="QuorateCertificateExpires", instance="n1"}', value: 1}
          - {labels: '{alertname="QuorateFilesNearlyUsed", instance="n1"}', value: 1}

  - name: clients use up their share of 4,096 descriptors
    interval: 15s
    input_series:
      - {series: 'up{job="quorate", instance="n1"}', values: '1x60'}
      - {series: 'process_open_fds{job="quorate", broker="b", instance="n1"}', values: '3110x60'}
      - {series: 'process_max_fds{job="quorate", broker="b", instance="n1"}', values: '4096x60'}
      - {series: 'quorate_connection_limit{job="quorate", broker="b", instance="n1"}', values: '3080x60'}
      - {series: 'quorate_connector_connections{job="quorate", broker="b", instance="n1", connector="openwire"}', values: '2000x60'}
      - {series: 'quorate_connector_connections{job="quorate", broker="b", instance="n1", connector="stomp"}', values: '1080x60'}
      - {series: 'quorate_connector_refused_total{job="quorate", broker="b", instance="n1", connector="openwire"}', values: '0x60'}
      - {series: 'quorate_connector_refused_total{job="quorate", broker="b", instance="n1", connector="stomp"}', values: '0x30 1x30'}
    promql_expr_test:
      - expr: count by (alertname, connector) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="QuorateFilesNearlyUsed"}', value: 1}
          - {labels: '{alertname="QuorateClientsRefused", connector="stomp"}', value: 1}

  - name: a slow disk, repeated elections and a node that does not become ready
    interval: 15s
    input_series:
      - {series: 'up{job="quorate", instance="n1"}', values: '1x120'}
      - {series: 'quorate_log_flush_seconds_bucket{broker="b", instance="n1", le="1"}', values: '0+90x120'}
      - {series: 'quorate_log_flush_seconds_bucket{broker="b", instance="n1", le="2.5"}', values: '0+95x120'}
      - {series: 'quorate_log_flush_seconds_bucket{broker="b", instance="n1", le="+Inf"}', values: '0+95x120'}
      - {series: 'quorate_elections_total{broker="b", instance="n1"}', values: '1x19 2x19 3x19 4x19 5x19 6x20'}
      - {series: 'quorate_node_ready{broker="b", instance="n2"}', values: '0x120'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 28m
        exp_samples:
          - {labels: '{alertname="QuorateFlushesSlow"}', value: 1}
          - {labels: '{alertname="QuorateElectionsRepeat"}', value: 1}
          - {labels: '{alertname="QuorateNodeNotReady"}', value: 1}

  - name: stalled queues
    interval: 15s
    input_series:
      - {series: 'up{job="quorate", instance="n1"}', values: '1x200'}
      - {series: 'activemq_broker_blocked_producers{broker="b", instance="n1"}', values: '2x200'}
      - {series: 'activemq_broker_messages_redirected_to_dlq_total{broker="b", instance="n1"}', values: '0+1x200'}
      - {series: 'activemq_queue_consumers{broker="b", instance="n1", destination="forgotten"}', values: '0x200'}
      - {series: 'activemq_queue_messages{broker="b", instance="n1", destination="forgotten"}', values: '200+5x200'}
      - {series: 'activemq_queue_consumers{broker="b", instance="n1", destination="ActiveMQ.DLQ"}', values: '0x200'}
      - {series: 'activemq_queue_messages{broker="b", instance="n1", destination="ActiveMQ.DLQ"}', values: '200+5x200'}
      - {series: 'activemq_queue_oldest_message_seconds{broker="b", instance="n1", destination="forgotten"}', values: '4000x200'}
      - {series: 'quorate_login_failures_total{broker="b", instance="n1", protocol="stomp"}', values: '0+0.43x200'} # one client, every 35 s
    promql_expr_test:
      - expr: count by (alertname, destination) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples:
          - {labels: '{alertname="QuorateProducersBlocked"}', value: 1}
          - {labels: '{alertname="QuorateDeadLettersGrow"}', value: 1}
          - {labels: '{alertname="QuorateQueueWithoutConsumers", destination="forgotten"}', value: 1}
          - {labels: '{alertname="QuorateMessagesWait", destination="forgotten"}', value: 1}
          - {labels: '{alertname="QuorateLoginsFail"}', value: 1}

  - name: damaged, different and unchecked data
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="n1"}', values: '1x90'}
      - {series: 'quorate_store_damaged{broker="b", instance="n1"}', values: '1x90'}
      - {series: 'quorate_store_damaged{broker="b", instance="n2"}', values: '0 1 0x88'}
      - {series: 'quorate_verification_different{broker="b", instance="n1"}', values: '1x90'}
      - {series: 'quorate_scrub_age_seconds{broker="b", instance="n1"}', values: '0+60x90'}
      - {series: 'quorate_verification_age_seconds{broker="b", instance="n3"}', values: '700000+60x90'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 80m
        exp_samples:
          - {labels: '{alertname="QuorateStoreDamaged", instance="n1"}', value: 1}
          - {labels: '{alertname="QuorateDiskDamagesData", instance="n1"}', value: 1}
          - {labels: '{alertname="QuorateDiskDamagesData", instance="n2"}', value: 1}
          - {labels: '{alertname="QuorateReplicasDiffer"}', value: 1}
          - {labels: '{alertname="QuorateDataUnchecked", instance="n3"}', value: 1}

  - name: discarded messages and a wrong balance
    interval: 15s
    input_series:
      - {series: 'up{job="quorate", instance="n1"}', values: '1x200'}
      - {series: 'activemq_broker_exits_total{broker="b", instance="n1", reason="acknowledged"}', values: '0+100x80'}
      - {series: 'activemq_broker_exits_total{broker="b", instance="n1", reason="slow_subscriber"}', values: '5x80'}
      - {series: 'activemq_broker_exits_total{broker="b", instance="n1", reason="failed_discarded"}', values: '0x60 1x20'}
      - {series: 'activemq_broker_not_enqueued_total{broker="b", instance="n1", reason="duplicate"}', values: '0+1x80'}
      - {series: 'activemq_broker_not_enqueued_total{broker="b", instance="n1", reason="no_route"}', values: '0+1x80'}
      - {series: 'activemq_queue_balance_unaccounted{broker="b", instance="n1", destination="busy"}', values: '0x20 2 -1 1 0x30 3x27'}
      - {series: 'activemq_queue_balance_unaccounted{broker="b", instance="n1", destination="orders"}', values: '0x10 1x70'}
      - {series: 'activemq_topic_balance_unaccounted{broker="b", instance="n1", destination="orders"}', values: '-2x80'}
      - {series: 'activemq_subscription_balance_unaccounted{broker="b", instance="n1", destination="prices", client="c", subscription="s"}', values: '4x80'}
    promql_expr_test:
      - expr: count by (alertname, reason, destination) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="QuorateMessagesDiscarded", reason="failed_discarded"}', value: 1}
          - {labels: '{alertname="QuorateMessagesDiscarded", reason="no_route"}', value: 1}
          - {labels: '{alertname="QuorateBalanceWrong", destination="orders"}', value: 1}
          - {labels: '{alertname="QuorateBalanceWrong", destination="topic://orders"}', value: 1}
          - {labels: '{alertname="QuorateBalanceWrong", destination="prices"}', value: 1}

  - name: stopped backups and differing nodes
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="n1"}', values: '1x70'}
      - {series: 'quorate_backup_timestamp_seconds{broker="stopped", instance="n1"}', values: '-100000x70'}
      - {series: 'quorate_backup_timestamp_seconds{broker="never", instance="n1"}', values: '0x70'}
      - {series: 'quorate_backup_timestamp_seconds{broker="nightly", instance="n1"}', values: '-100000x10 600x59'}
      - {series: 'quorate_backup_timestamp_seconds{broker="nightly", instance="n2"}', values: '0x70'}
      - {series: 'process_start_time_seconds{job="quorate", broker="never", instance="n1"}', values: '-100000x70'}
      - {series: 'quorate_backup_timestamp_seconds{broker="new", instance="n1"}', values: '0x70'}
      - {series: 'process_start_time_seconds{job="quorate", broker="new", instance="n1"}', values: '0x70'}
      - {series: 'quorate_node_role{broker="b", instance="n1", role="master"}', values: '1x70'}
      - {series: 'quorate_member_config_differs{broker="b", instance="n1", member="n2"}', values: '1x70'}
      - {series: 'quorate_member_config_differs{broker="b", instance="n1", member="n3"}', values: '0x55 1x14'}
      - {series: 'quorate_member_version_differs{broker="b", instance="n1", member="n2"}', values: '1x70'}
    promql_expr_test:
      - expr: count by (alertname, broker, member) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - {labels: '{alertname="QuorateBackupsStopped", broker="stopped"}', value: 1}
          - {labels: '{alertname="QuorateNoBackup", broker="never"}', value: 1}
          - {labels: '{alertname="QuorateConfigurationsDiffer", broker="b", member="n2"}', value: 1}
          - {labels: '{alertname="QuorateVersionsDiffer", broker="b"}', value: 1}

  - name: histories that were cut, and one that is only new
    interval: 1m
    input_series:
      - {series: 'up{job="quorate", instance="n1"}', values: '1x20'}
      - {series: 'quorate_history_shortened{broker="b", instance="n1", cause="limit"}', values: '0x5 1x15'}
      - {series: 'quorate_history_shortened{broker="b", instance="n1", cause="disk"}', values: '0x20'}
      - {series: 'quorate_history_shortened{broker="b", instance="n2", cause="disk"}', values: '1x20'}
      - {series: 'quorate_history_shortened{broker="b", instance="n3", cause="limit"}', values: '0x20'}
      - {series: 'quorate_history_start_timestamp_seconds{broker="b", instance="n3"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (alertname, instance, cause) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="QuorateHistoryShortened", instance="n1", cause="limit"}', value: 1}
          - {labels: '{alertname="QuorateHistoryShortened", instance="n2", cause="disk"}', value: 1}
