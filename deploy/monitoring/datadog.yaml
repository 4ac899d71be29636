# Configuration of the Datadog Agent's OpenMetrics check. It reports the metrics of Datadog's
# integrations activemq and activemq_xml under the same names. See docs/monitoring.md.
#
# Datadog can bill these metrics as custom metrics. The file is tested with datadog-checks-base, not with a whole Agent.
# Differences from the integrations:
# - The counts of enqueued, dequeued, dispatched and expired queue messages are rates; queue.in_flight_count is not.
# - topic.consumer_count omits inactive durable subscriptions.
# - There are no jvm.* metrics. Add the go_* and process_* metrics instead.
# - The service check activemq.openmetrics.health replaces activemq.can_connect.
# - The tag destinationName replaces queue and topic. Subscribers lack the tags connectionId, selector and active.
#
# Copy this file to /etc/datadog-agent/conf.d/openmetrics.d/quorate.yaml on every node. Only the
# master reports the activemq metrics, and any node can become the master.
init_config:

instances:
  - openmetrics_endpoint: http://localhost:8161/metrics?per_object=true&aliases=true
    username: monitor
    password: PASSWORD
    namespace: activemq
    min_collection_interval: 15
    # The default of 2,000 is too low for 1,000 queues, topics and durable subscriptions each.
    max_returned_metrics: 25000
    tag_by_endpoint: false
    rename_labels:
      broker: brokerName
      destination: destinationName
      client: clientId
      subscription: subscriptionName
    # The check expects the name of a counter without its suffix _total.
    metrics:
      # The integration activemq. It reports the message counts as rates per second.
      - activemq_broker_memory_percent_usage: {name: broker.memory_pct, type: gauge}
      - activemq_broker_store_percent_usage: {name: broker.store_pct, type: gauge}
      - activemq_broker_temp_percent_usage: {name: broker.temp_pct, type: gauge}
      - activemq_queue_messages: {name: queue.size, type: gauge}
      - activemq_queue_consumers: {name: queue.consumer_count, type: gauge}
      - activemq_queue_producers: {name: queue.producer_count, type: gauge}
      - activemq_queue_memory_percent_usage: {name: queue.memory_pct, type: gauge}
      - activemq_queue_average_enqueue_time: {name: queue.avg_enqueue_time, type: gauge}
      - activemq_queue_min_enqueue_time: {name: queue.min_enqueue_time, type: gauge}
      - activemq_queue_max_enqueue_time: {name: queue.max_enqueue_time, type: gauge}
      - activemq_queue_message_inflight_count: {name: queue.in_flight_count, type: gauge}
      - activemq_queue_enqueue_count: {name: queue.enqueue_count, type: rate}
      - activemq_queue_dequeue_count: {name: queue.dequeue_count, type: rate}
      - activemq_queue_dispatch_count: {name: queue.dispatch_count, type: rate}
      - activemq_queue_expired_count: {name: queue.expired_count, type: rate}

      # The integration activemq_xml. It reports the message counts as totals.
      - activemq_broker_queues: {name: queue.count, type: gauge}
      - activemq_broker_topics: {name: topic.count, type: gauge}
      - activemq_topic_messages: {name: topic.size, type: gauge}
      - activemq_topic_consumers: {name: topic.consumer_count, type: gauge}
      - activemq_topic_enqueue_count: {name: topic.enqueue_count, type: gauge}
      - activemq_topic_dequeue_count: {name: topic.dequeue_count, type: gauge}
      - activemq_durable_subscriptions: {name: subscriber.count, type: gauge}
      - activemq_subscription_undelivered_messages: {name: subscriber.pending_queue_size, type: gauge}
      - activemq_subscription_inflight_messages: {name: subscriber.dispatched_queue_size, type: gauge}
      - activemq_subscription_enqueued: {name: subscriber.enqueue_counter, type: gauge}
      - activemq_subscription_dispatched: {name: subscriber.dispatched_counter, type: gauge}
      - activemq_subscription_dequeued: {name: subscriber.dequeue_counter, type: gauge}

      # Quorate only. Every node reports these metrics.
      - quorate_node_role: {name: node.role, type: gauge}
      - quorate_node_ready: {name: node.ready, type: gauge}
      - quorate_member_up: {name: member.up, type: gauge}
      - quorate_disk_room_bytes: {name: node.disk_free, type: gauge}
