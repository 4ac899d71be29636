# Alert rules for Prometheus. The names of queues need per_object: see prometheus.yml beside this file.
groups:
  - name: quorate-cluster
    rules:
      # A master that only Prometheus does not reach has slaves that follow it. A second site proves nothing: it follows slaves, too.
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
          summary: "{{ $labels.broker }} has no master: clients are not served"
          description: "`quorate cluster status` on any node says which nodes are missing."
      - alert: QuorateNothingAnswers
        expr: max by (job) (up{job="quorate"}) == 0 or absent(up{job="quorate"})
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No node answers"
          description: "All nodes are down, or Prometheus reaches none of them."
      - alert: QuorateNodeDown
        expr: up{job="quorate"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "The node is down, or its port 8161 cannot be reached."
      - alert: QuorateQuorumAtEdge
        expr: |
          sum by (broker, instance) (quorate_member_up) <= on (broker, instance) quorate_cluster_quorum
          and on (broker, instance) (quorate_cluster_replicas > 1 or quorate_cluster_configured_replicas > 1)
          and on (broker, instance) quorate_node_role{role="master"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.broker }} serves with its last {{ $value }} nodes"
          description: "If one more goes, clients are not served until it is back. Bring the missing nodes back first."
      - alert: QuorateSlaveAway
        expr: quorate_member_up == 0 and on (broker, instance) quorate_node_role{role="master"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} has no links to the master of {{ $labels.broker }}"
          description: "Its log says why. When it is back it catches up by itself."
      - alert: QuorateSlaveLags
        expr: |
          quorate_member_lag_seconds > 30
          and quorate_member_up == 1
          and on (broker, instance) quorate_node_role{role="master"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} is {{ $value | humanizeDuration }} behind the master of {{ $labels.broker }}"
          description: "Its disk or its network is slower than what the clients send. It cannot take over until it has caught up."
      - alert: QuorateNodeNotReady
        expr: quorate_node_ready == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} neither serves nor follows a master"
          description: "`quorate status` on the node says why."
      - alert: QuorateSiteBehind
        expr: quorate_site_behind_seconds > 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The second site {{ $labels.instance }} is {{ $value | humanizeDuration }} behind"
          description: "A promotion would lose the messages of that time. `quorate cluster status` on the node shows whether the first site answers."
      - alert: QuorateBridgeDown
        expr: quorate_bridge_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.broker }} does not reach {{ $labels.remote }}"
          description: "Messages for the other broker wait here. `quorate cluster status` on the master says why."
      - alert: QuorateElectionsRepeat
        expr: max by (broker) (increase(quorate_elections_total[30m])) > 4
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.broker }} has changed its master {{ $value | humanize }} times in half an hour"
          description: "Look for a network that fails now and then, a disk that hangs, or machines that stand still."

  - name: quorate-resources
    rules:
      - alert: QuorateDiskNearlyFull
        expr: quorate_disk_room_bytes / quorate_disk_size_bytes < 0.1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} left for messages"
          description: "When nothing is left, senders wait. Consume or purge messages, or enlarge the disk."
      - alert: QuorateDiskFillsSoon
        expr: |
          predict_linear(quorate_disk_room_bytes[1h], 4 * 3600) < 0
          and quorate_disk_room_bytes / quorate_disk_size_bytes < 0.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within four hours"
          description: "Look for queues that grow."
      - alert: QuorateStoreNearlyFull
        expr: activemq_broker_store_percent_usage > 85 or activemq_broker_temp_percent_usage > 85
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.broker }} uses {{ $value }} % of a limit for messages on disk"
          description: "At 100 % senders wait. The limits are those of systemUsage in activemq.xml."
      - alert: QuorateFlushesSlow
        expr: histogram_quantile(0.99, sum by (broker, instance, le) (rate(quorate_log_flush_seconds_bucket[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One flush in a hundred takes {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: "Every confirmed message waits for a flush by a majority. Look at the disk."
      - alert: QuorateCertificateExpires
        expr: quorate_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate {{ $labels.subject }} of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Replace the keyStore. The node reads it again without a restart."
      - alert: QuorateFilesNearlyUsed
        expr: process_open_fds{job="quorate"} / process_max_fds{job="quorate"} > 0.85
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of the files open that it may"
          description: "Further clients will be refused. Raise LimitNOFILE, or look for clients that leave connections open."

  - name: quorate-messages
    rules:
      - alert: QuorateProducersBlocked
        expr: activemq_broker_blocked_producers > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} senders of {{ $labels.broker }} wait for room"
          description: "The web console says which limit holds them: a queue's page, under Why."
      - alert: QuorateDeadLettersGrow
        expr: increase(activemq_broker_messages_redirected_to_dlq_total[15m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.broker }} has {{ $value | humanize }} more dead letters than a quarter of an hour ago"
          description: "Each one says why it died. `quorate queue retry` sends them back when the cause is mended."
      - alert: QuorateMessagesDiscarded
        # Expired messages are not included: their producers asked for the expiry.
        expr: |
          increase(activemq_broker_exits_total{reason=~"failed_discarded|queue_full_discarded|subscription_expired|slow_subscriber|spill_lost"}[15m]) > 0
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
          description: "Enqueued is not pending plus exits. This is a defect of the broker: keep the master's log and the output of `quorate queue list --json`, and report it."
      - alert: QuorateQueueWithoutConsumers
        expr: |
          activemq_queue_consumers{destination!~"(ActiveMQ[.])?DLQ([.].*)?"} == 0
          and on (broker, instance, destination) deriv(activemq_queue_messages[10m]) > 0
          and on (broker, instance, destination) activemq_queue_messages > 100
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Queue {{ $labels.destination }} of {{ $labels.broker }} grows and has no consumer"
          description: "An application that reads it is down, or has lost its subscription."
      - alert: QuorateMessagesWait
        expr: activemq_queue_oldest_message_seconds{destination!~"(ActiveMQ[.])?DLQ([.].*)?"} > 3600
        for: 10m
        labels: {severity: info}
        annotations:
          summary: "A message has waited in {{ $labels.destination }} of {{ $labels.broker }} for {{ $value | humanizeDuration }}"
          description: "`quorate queue why {{ $labels.destination }}` says what it waits for."
      - alert: QuorateLoginsFail
        expr: sum by (broker, instance, protocol) (rate(quorate_login_failures_total[5m])) > 0.2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} logins a second fail at {{ $labels.instance }} over {{ $labels.protocol }}"
          description: "An application has an old password, or somebody guesses. The audit log has names and addresses."
