# Prometheus alert rules. The rules for individual destinations require per_object=true; see prometheus.yml.
groups:
  - name: quorate-cluster
    rules:
      # Ready slaves show that a master exists even if Prometheus cannot reach it. Standby sites are ignored, because they also replicate from slaves.
      - alert: QuorateNoMaster
        expr: |
          max by (broker) (quorate_node_role{role="master"} unless on (broker, instance) quorate_node_role{role="following"} == 1) == 0
          unless on (broker) (
            max by (broker) (quorate_node_ready unless on (broker, instance) quorate_node_role{role="following"} == 1) == 1
            and count by (broker) (quorate_node_role{role="master"} unless on (broker, instance) quorate_node_role{role="following"} == 1) < max by (broker) (quorate_cluster_replicas)
          )
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.broker }} has no master and is not serving clients"
          description: "Run `quorate cluster status` on any node to see which nodes are down."
      # With several clusters, the targets need the label broker; see prometheus.yml.
      - alert: QuorateNothingAnswers
        expr: max by (job, broker) (up{job="quorate"}) == 0 or absent(up{job="quorate"})
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No node{{ with $labels.broker }} of {{ . }}{{ end }} is reachable"
          description: "All nodes are down, or Prometheus cannot reach any of them."
      - alert: QuorateNodeDown
        expr: up{job="quorate"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is unreachable"
          description: "The node is down, or its port 8161 cannot be reached."
      - alert: QuorateQuorumAtEdge
        expr: |
          sum by (broker, instance) (quorate_member_up) <= on (broker, instance) quorate_cluster_quorum
          and on (broker, instance) (quorate_cluster_replicas > 1 or quorate_cluster_configured_replicas > 1)
          and on (broker, instance) quorate_node_role{role="master"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.broker }} has only {{ $value }} nodes up, the minimum for a quorum"
          description: "If one more node fails, the cluster stops serving clients. Restart or replace the missing nodes."
      - alert: QuorateSlaveAway
        expr: quorate_member_up == 0 and on (broker, instance) quorate_node_role{role="master"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} is disconnected from the master of {{ $labels.broker }}"
          description: "Check the slave's log. The slave catches up automatically when it reconnects."
      - alert: QuorateNodeDiverged
        expr: max by (broker, member) (quorate_member_diverged) == 1
        labels: {severity: critical}
        annotations:
          summary: "The store of {{ $labels.member }} has diverged from {{ $labels.broker }}"
          description: "The node may have confirmed messages that the cluster lacks. Keep its store, stop it, and run `quorate store salvage` there."
      - alert: QuorateSlaveLags
        expr: |
          quorate_member_lag_seconds > 30
          and quorate_member_up == 1
          and on (broker, instance) quorate_node_role{role="master"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} is {{ $value | humanizeDuration }} behind the master of {{ $labels.broker }}"
          description: "The slave's disk or network cannot keep up with the producers. The slave cannot become master until it has caught up."
      - alert: QuorateStoreDamaged
        expr: quorate_store_damaged == 1 or quorate_store_lost_bodies > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has damaged data that is not repaired"
          description: "Run `quorate cluster status` on that node to see the damage and the remedy."
      - alert: QuorateDiskDamagesData
        expr: increase(quorate_store_repairs_total[1d]) > 0 or max_over_time(quorate_scrub_damaged_files[1d]) > 0 or max_over_time(quorate_store_damaged[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found damaged data within the last day"
          description: "The node's log names the files. Check the disk."
      - alert: QuorateReplicasDiffer
        expr: max by (broker) (quorate_verification_different) == 1
        labels: {severity: critical}
        annotations:
          summary: "The replicas of {{ $labels.broker }} differ"
          description: "Keep every store. `quorate cluster verify` shows which node differs."
      - alert: QuorateDataUnchecked
        expr: quorate_scrub_age_seconds > 7 * 86400 or quorate_verification_age_seconds > 7 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The data of {{ $labels.instance }} has not been checked for {{ $value | humanizeDuration }}"
          description: "Run `quorate cluster verify`, which checks the data or names the obstacle."
      - alert: QuorateConfigurationsDiffer
        # The delay leaves time for a reload or a restart of each node.
        expr: quorate_member_config_differs == 1 and on (broker, instance) quorate_node_role{role="master"} == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The settings, users or permissions of {{ $labels.member }} differ from those of the master of {{ $labels.broker }}"
          description: "A failover would change the broker's behaviour, or lock users out. `quorate doctor` names the parts that differ."
      - alert: QuorateVersionsDiffer
        expr: max by (broker) (quorate_member_version_differs) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The nodes of {{ $labels.broker }} have run different versions for an hour"
          description: "Finish the upgrade. `quorate cluster status` shows the version of each node."
      - alert: QuorateBackupsStopped
        # 26 hours suit a nightly backup.
        expr: time() - (max by (broker) (quorate_backup_timestamp_seconds) != 0) > 26 * 3600
        labels: {severity: warning}
        annotations:
          summary: "The latest backup of {{ $labels.broker }} is {{ $value | humanizeDuration }} old"
          description: "Check the job that runs `quorate backup`. The Backups page of the web console shows where it ran last."
      - alert: QuorateNoBackup
        expr: max by (broker) (quorate_backup_timestamp_seconds) == 0 and on (broker) time() - min by (broker) (process_start_time_seconds{job="quorate"}) > 26 * 3600
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.broker }} has never been backed up"
          description: "Schedule `quorate backup`. Replication does not protect against a mistake, or the loss of all disks."
      - alert: QuorateNodeNotReady
        expr: quorate_node_ready == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready: it is neither the master nor following one"
          description: "Run `quorate status` on the node to see the reason."
      - alert: QuorateSiteBehind
        expr: quorate_site_behind_seconds > 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The standby site {{ $labels.instance }} is {{ $value | humanizeDuration }} behind"
          description: "Promoting the standby site now would lose the messages from that period. Run `quorate cluster status` on the node to check whether the primary cluster is reachable."
      - alert: QuorateBridgeDown
        expr: quorate_bridge_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The bridge from {{ $labels.broker }} to {{ $labels.remote }} is down"
          description: "Messages for the remote broker stay on the local broker. Run `quorate cluster status` on the master to see the reason."
      - alert: QuorateElectionsRepeat
        expr: max by (broker) (increase(quorate_elections_total[30m])) > 4
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.broker }} has changed its master {{ $value | humanize }} times in 30 minutes"
          description: "Check for intermittent network failures, hanging disks and paused machines."

  - name: quorate-resources
    rules:
      - alert: QuorateDiskNearlyFull
        expr: quorate_disk_room_bytes / quorate_disk_size_bytes < 0.1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} left for messages"
          description: "When the disk is full, producers block. Consume or purge messages, or enlarge the disk."
      - alert: QuorateDiskFillsSoon
        expr: |
          predict_linear(quorate_disk_room_bytes[1h], 4 * 3600) < 0
          and quorate_disk_room_bytes / quorate_disk_size_bytes < 0.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within four hours"
          description: "Check for growing queues."
      - alert: QuorateStoreNearlyFull
        expr: activemq_broker_store_percent_usage > 85 or activemq_broker_temp_percent_usage > 85
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.broker }} uses {{ $value }}% of its store or temp limit"
          description: "Producers block at 100%. The limits are set by systemUsage in activemq.xml."
      - alert: QuorateHistoryShortened
        # A history that is short because it is new, or because of an erasure, does not count.
        expr: quorate_history_shortened == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The history of {{ $labels.instance }} covers less than half of usage.history, because of its {{ $labels.cause }}"
          description: "Older consumed messages cannot be replayed or traced. Raise usage.historyLimit, or free disk space. `quorate doctor` shows how far back the history reaches."
      - alert: QuorateFlushesSlow
        expr: histogram_quantile(0.99, sum by (broker, instance, le) (rate(quorate_log_flush_seconds_bucket[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The 99th percentile of log flushes is {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: "Each confirmation waits until a majority has flushed the message. Check the node's disk."
      - alert: QuorateCertificateExpires
        expr: quorate_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate {{ $labels.subject }} of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Replace the keyStore. The node reloads it without a restart."
      - alert: QuorateFilesNearlyUsed
        # A node reserves descriptors for its store. With a low limit, clients use up their share long before the process does.
        expr: |
          sum without (connector) (quorate_connector_connections) / quorate_connection_limit > 0.85
          or process_open_fds{job="quorate"} / process_max_fds{job="quorate"} > 0.85
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of the available file descriptors"
          description: "At the limit, new clients are refused. Raise LimitNOFILE, or check for clients that leak connections."
      - alert: QuorateClientsRefused
        expr: increase(quorate_connector_refused_total[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "The connector {{ $labels.connector }} of {{ $labels.instance }} refuses clients at a connection limit"
          description: "Raise LimitNOFILE or maximumConnections, or check for clients that leak connections."

  - name: quorate-messages
    rules:
      - alert: QuorateProducersBlocked
        expr: activemq_broker_blocked_producers > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} producers on {{ $labels.broker }} are blocked by flow control"
          description: "The Diagnosis section on a queue's page in the web console shows which limit blocks them."
      - alert: QuorateDeadLettersGrow
        expr: increase(activemq_broker_messages_redirected_to_dlq_total[15m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.broker }} dead-lettered {{ $value | humanize }} messages in 15 minutes"
          description: "Each message records why it was dead-lettered. After fixing the cause, run `quorate queue retry` to move the messages back."
      - alert: QuorateMessagesDiscarded
        # Expired messages are not included: their producers asked for the expiry.
        expr: |
          increase(activemq_broker_exits_total{reason=~"failed_discarded|queue_full_discarded|subscription_expired|slow_subscriber|offline_subscriber|spill_lost"}[15m]) > 0
          or increase(activemq_broker_not_enqueued_total{reason=~"no_route|destination_deleted"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.broker }} discarded {{ $value | humanize }} messages in 15 minutes: {{ $labels.reason }}"
          description: "No consumer acknowledged these messages. The master's log names the destinations, and `quorate message trace ID` shows what happened to one message."
      - alert: QuorateBalanceWrong
        # A scrape can see a small difference while messages move, but not at every scrape for 10 minutes.
        expr: |
          activemq_queue_balance_unaccounted != 0
          or label_replace(activemq_topic_balance_unaccounted != 0, "destination", "topic://$1", "destination", "(.*)")
          or activemq_subscription_balance_unaccounted != 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "The message balance of {{ $labels.destination }} on {{ $labels.broker }} is wrong by {{ $value }}"
          description: "The enqueued count differs from pending plus exits. This is a bug in the broker: keep the master's log and the output of `quorate queue list --json`, and report it."
      - alert: QuorateQueueWithoutConsumers
        expr: |
          activemq_queue_consumers{destination!~"(ActiveMQ[.])?DLQ([.].*)?"} == 0
          and on (broker, instance, destination) deriv(activemq_queue_messages[10m]) > 0
          and on (broker, instance, destination) activemq_queue_messages > 100
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Queue {{ $labels.destination }} of {{ $labels.broker }} is growing and has no consumers"
          description: "The consuming application is down or has lost its subscription."
      - alert: QuorateMessagesWait
        expr: activemq_queue_oldest_message_seconds{destination!~"(ActiveMQ[.])?DLQ([.].*)?"} > 3600
        for: 10m
        labels: {severity: info}
        annotations:
          summary: "A message has waited in {{ $labels.destination }} of {{ $labels.broker }} for {{ $value | humanizeDuration }}"
          description: "Run `quorate queue why {{ $labels.destination }}` to see the cause."
      - alert: QuorateLoginsFail
        # One application fails only twice a minute: the node delays each refusal, and the client waits before it retries.
        expr: sum by (broker, instance, protocol) (increase(quorate_login_failures_total[5m])) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} logins have failed in 5 minutes on {{ $labels.instance }} over {{ $labels.protocol }}"
          description: "An application uses an outdated password, or an attacker is guessing passwords. The audit log shows the user names and addresses."
