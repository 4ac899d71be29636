# Template for Zabbix 6.0 and later. It has the figures of Zabbix's template "Apache ActiveMQ by JMX".
# Link it to one host that stands for the whole cluster. See docs/monitoring.md.
#
# A node that hangs makes some polls time out. Each poll begins with the next node, so at least one in three succeeds.
# Each poll reads all queues and topics. If there are thousands, restrict {$QUORATE.DESTINATION.PATTERN}.
zabbix_export:
  version: '6.0'
  groups:
    - uuid: a571c0d144b14fd4a87a9d9b2aa9fcd6
      name: Templates/Applications
  templates:
    - uuid: 83c4d381648a47f0b5d7cd593a712cdf
      template: Quorate by HTTP
      name: Quorate by HTTP
      description: 'Reads the master of a Quorate cluster through Jolokia, and checks the readiness of each node.'
      groups:
        - name: Templates/Applications
      macros:
        - macro: '{$QUORATE.URLS}'
          value: 'http://node1:8161,http://node2:8161,http://node3:8161'
          description: 'The consoles of all nodes, separated by commas.'
        - macro: '{$QUORATE.USER}'
          value: 'monitor'
          description: 'A console user with the role monitor.'
        - macro: '{$QUORATE.PASSWORD}'
          type: SECRET_TEXT
          description: 'The password of that user.'
        - macro: '{$QUORATE.INTERVAL}'
          value: '30'
          description: 'Seconds between polls. A number without a suffix.'
        - macro: '{$QUORATE.TIMEOUT}'
          value: '10s'
          description: 'Time limit of one poll.'
        - macro: '{$QUORATE.NO_DATA.TIME}'
          value: '3m'
          description: 'Time without data from a master before a problem is raised. At least INTERVAL times the number of nodes.'
        - macro: '{$QUORATE.DESTINATION.PATTERN}'
          value: '*'
          description: 'The names of the destinations that the master returns, with the wildcards * and ?.'
        - macro: '{$QUORATE.DESTINATION.MATCHES}'
          value: '.*'
          description: 'Regular expression for the destinations to discover.'
        - macro: '{$QUORATE.DESTINATION.NOT_MATCHES}'
          value: '^ActiveMQ\.Advisory\.'
          description: 'Regular expression for the destinations to ignore.'
        - macro: '{$QUORATE.USAGE.TIME}'
          value: '5m'
          description: 'Time that a usage must stay above its threshold.'
        - macro: '{$QUORATE.MEMORY.WARN}'
          value: '75'
          description: 'Percent. Accepts a destination name as context.'
        - macro: '{$QUORATE.MEMORY.HIGH}'
          value: '90'
          description: 'Percent. Accepts a destination name as context.'
        - macro: '{$QUORATE.STORE.WARN}'
          value: '75'
          description: 'Percent.'
        - macro: '{$QUORATE.STORE.HIGH}'
          value: '90'
          description: 'Percent.'
        - macro: '{$QUORATE.TEMP.WARN}'
          value: '75'
          description: 'Percent.'
        - macro: '{$QUORATE.TEMP.HIGH}'
          value: '90'
          description: 'Percent.'
        - macro: '{$QUORATE.RATE.TIME}'
          value: '15m'
          description: 'Period over which the enqueue and dequeue rates are compared.'
        - macro: '{$QUORATE.RATE.FACTOR}'
          value: '1.1'
          description: 'Largest acceptable ratio of the enqueue rate to the dequeue rate.'
        - macro: '{$QUORATE.CLIENTS.TIME}'
          value: '10m'
          description: 'Time that the number of consumers or producers must stay below its minimum.'
        - macro: '{$QUORATE.BROKER.CONSUMERS.MIN}'
          value: '1'
          description: 'Minimum number of consumers on the broker.'
        - macro: '{$QUORATE.BROKER.PRODUCERS.MIN}'
          value: '0'
          description: 'Minimum number of producers on the broker.'
        - macro: '{$QUORATE.CONSUMERS.MIN}'
          value: '1'
          description: 'Minimum number of consumers of a destination. Accepts a destination name as context.'
        - macro: '{$QUORATE.CONSUMERS.MIN:regex:"(^|\.)DLQ($|\.)"}'
          value: '0'
          description: 'Dead letter queues need no consumers.'
        - macro: '{$QUORATE.PRODUCERS.MIN}'
          value: '0'
          description: 'Minimum number of producers of a destination. Accepts a destination name as context.'
        - macro: '{$QUORATE.SIZE.WARN}'
          value: '100'
          description: 'Largest acceptable number of pending messages. Accepts a destination name as context.'
        - macro: '{$QUORATE.SIZE.TIME}'
          value: '10m'
          description: 'Time that the number of pending messages must stay above its threshold.'
        - macro: '{$QUORATE.EXPIRED.WARN}'
          value: '0'
          description: 'Largest acceptable number of expired messages between two polls. Accepts a destination name as context.'
      items:
        - uuid: 6e3be33d527843ab89ce49f30bd757d3
          name: 'Quorate: Data of the master'
          type: SCRIPT
          key: quorate.get
          delay: '{$QUORATE.INTERVAL}'
          timeout: '{$QUORATE.TIMEOUT}'
          value_type: TEXT
          history: '0'
          trends: '0'
          description: 'Finds the master, and reads all figures with one Jolokia request.'
          parameters:
            - {name: urls, value: '{$QUORATE.URLS}'}
            - {name: user, value: '{$QUORATE.USER}'}
            - {name: password, value: '{$QUORATE.PASSWORD}'}
            - {name: interval, value: '{$QUORATE.INTERVAL}'}
            - name: request
              value: >-
                [{"type": "read", "mbean": "org.apache.activemq:type=Broker,brokerName=*",
                "attribute": ["Slave", "BrokerVersion", "UptimeMillis", "MemoryLimit", "MemoryPercentUsage",
                "StoreLimit", "StorePercentUsage", "TempLimit", "TempPercentUsage", "TotalEnqueueCount",
                "TotalDequeueCount", "TotalConsumerCount", "TotalProducerCount"]},
                {"type": "read",
                "mbean": "org.apache.activemq:type=Broker,brokerName=*,destinationType=?????,destinationName={$QUORATE.DESTINATION.PATTERN}",
                "attribute": ["Name", "QueueSize", "ConsumerCount", "ProducerCount", "MemoryPercentUsage",
                "EnqueueCount", "DequeueCount", "ExpiredCount"]}]
          params: |
            // In the request, destinationType=????? selects Queue and Topic, and no temporary destinations.
            var params = JSON.parse(value), http = new HttpRequest();
            http.addHeader('Authorization: Basic ' + btoa(params.user + ':' + params.password));
            http.addHeader('Content-Type: application/json');
            http.addHeader('Origin: http://localhost'); // for strict-checking in jolokia-access.xml

            // Returns the attributes by MBean name. Status 404 means that no MBean matches.
            function beans(response) {
              if (response.status !== 200 && response.status !== 404) throw response.error;
              return response.value || {};
            }

            // Returns an id without the characters that are special in item keys and JSONPath.
            function idOf(type, name) {
              return type + '.' + name.replace(/[^A-Za-z0-9._-]/g, function (c) { return '~' + c.charCodeAt(0).toString(16) + '~'; });
            }

            function read(url) {
              var body = http.post(url + '/api/jolokia/', params.request);
              if (http.getStatus() !== 200) throw 'HTTP status ' + http.getStatus();
              var responses = JSON.parse(body), brokers = beans(responses[0]), all = beans(responses[1]);
              var result = {error: '', master: url, broker: brokers[Object.keys(brokers)[0]], destinations: {}, discovery: []};
              if (!result.broker) throw 'the broker MBean is not readable';
              if (result.broker.Slave) throw 'not the master';
              Object.keys(all).sort().forEach(function (mbean) {
                var type = /destinationType=(\w+)/.exec(mbean)[1], name = all[mbean].Name, id = idOf(type, name);
                result.destinations[id] = all[mbean];
                result.discovery.push({'{#ID}': id, '{#TYPE}': type, '{#NAME}': name});
              });
              return result;
            }

            // A node that hangs uses up the time limit of the whole poll. Each poll therefore begins with
            // the next node, so that the master is regularly asked first.
            var urls = params.urls.split(','), first = Math.floor(Date.now() / 1000 / params.interval) || 0, errors = [];
            for (var i = 0; i < urls.length; i++) {
              var url = urls[(first + i) % urls.length].trim().replace(/\/$/, '');
              try {
                return JSON.stringify(read(url));
              } catch (e) {
                errors.push(url + ': ' + e);
              }
            }
            return JSON.stringify({error: errors.sort().join('; ')});
          preprocessing:
            - type: CHECK_NOT_SUPPORTED
              parameters: ['']
              error_handler: CUSTOM_VALUE
              error_handler_params: '{"error": "the poll reached its time or memory limit"}'
        - uuid: 89a18879b357442aaeb9bd7a1b2fd33d
          name: 'Quorate: Error of the last poll'
          type: DEPENDENT
          key: 'quorate.error'
          delay: '0'
          value_type: CHAR
          trends: '0'
          description: 'Empty if a master responded.'
          master_item: {key: quorate.get}
          preprocessing:
            - {type: JSONPATH, parameters: ['$.error'], error_handler: DISCARD_VALUE}
            - {type: DISCARD_UNCHANGED_HEARTBEAT, parameters: ['1h']}
        - uuid: 6ef1b2f6193c4964a46bf5f024902f64
          name: 'Quorate: Master'
          type: DEPENDENT
          key: 'quorate.master'
          delay: '0'
          value_type: CHAR
          trends: '0'
          master_item: {key: quorate.get}
          preprocessing:
            - {type: JSONPATH, parameters: ['$.master'], error_handler: DISCARD_VALUE}
            - {type: DISCARD_UNCHANGED_HEARTBEAT, parameters: ['1h']}
        - uuid: d4a7df9106694062a7934d0bdcfe785e
          name: 'Quorate: Version'
          type: DEPENDENT
          key: 'quorate.version'
          delay: '0'
          value_type: CHAR
          trends: '0'
          master_item: {key: quorate.get}
          preprocessing:
            - {type: JSONPATH, parameters: ['$.broker.BrokerVersion'], error_handler: DISCARD_VALUE}
            - {type: DISCARD_UNCHANGED_HEARTBEAT, parameters: ['1h']}
          triggers:
            - uuid: c3d11bb2d5fe490f8ce43f2ecb5f4eef
              name: 'Quorate: The version has changed'
              expression: 'count(/Quorate by HTTP/quorate.version,#2)=2 and change(/Quorate by HTTP/quorate.version)<>0'
              priority: INFO
              manual_close: 'YES'
        - uuid: ac5b5d60e1b6474b870229bc824aa34a
          name: 'Quorate: Time as master'
          type: DEPENDENT
          key: 'quorate.uptime'
          delay: '0'
          value_type: FLOAT
          units: 's'
          master_item: {key: quorate.get}
          preprocessing:
            - {type: JSONPATH, parameters: ['$.broker.UptimeMillis'], error_handler: DISCARD_VALUE}
            - {type: MULTIPLIER, parameters: ['0.001']}
          triggers:
            - uuid: ad296dad20e24cc59e0f94ea39d6630c
              name: 'Quorate: No master responds'
              expression: 'nodata(/Quorate by HTTP/quorate.uptime,{$QUORATE.NO_DATA.TIME})=1'
              priority: DISASTER
              description: 'The item "Error of the last poll" has the cause.'
            - uuid: dd2558f403164eef8d9d315e44e392cb
              name: 'Quorate: The master has changed or restarted'
              expression: 'last(/Quorate by HTTP/quorate.uptime)<10m'
              priority: INFO
              manual_close: 'YES'
        - uuid: 37aecac8cd694d7c9df4de542e7a9e6a
          name: 'Quorate: Memory limit'
          type: DEPENDENT
          key: 'quorate.memory.limit'
          delay: '0'
          units: 'B'
          master_item: {key: quorate.get}
          preprocessing:
            - {type: JSONPATH, parameters: ['$.broker.MemoryLimit'], error_handler: DISCARD_VALUE}
            - {type: DISCARD_UNCHANGED_HEARTBEAT, parameters: ['1h']}
        - uuid: f8bcc324d2ed4cfd956d473a79fbf22d
          name: 'Quorate: Memory usage'
          type: DEPENDENT
          key: 'quorate.memory.usage'
          delay: '0'
          units: '%'
          master_item: {key: quorate.get}
          preprocessing:
            - {type: JSONPATH, parameters: ['$.broker.MemoryPercentUsage'], error_handler: DISCARD_VALUE}
          triggers:
            - uuid: 0537b3b13dfc4fefb5969febff3437d0
              name: 'Quorate: Memory usage is critical'
              expression: 'min(/Quorate by HTTP/quorate.memory.usage,{$QUORATE.USAGE.TIME})>{$QUORATE.MEMORY.HIGH}'
              priority: HIGH
            - uuid: d6237bd4b2584763a1a63d776cb22068
              name: 'Quorate: Memory usage is high'
              expression: 'min(/Quorate by HTTP/quorate.memory.usage,{$QUORATE.USAGE.TIME})>{$QUORATE.MEMORY.WARN}'
              priority: AVERAGE
              dependencies:
                - name: 'Quorate: Memory usage is critical'
                  expression: 'min(/Quorate by HTTP/quorate.memory.usage,{$QUORATE.USAGE.TIME})>{$QUORATE.MEMORY.HIGH}'
        - uuid: 0f947592d5bc43888f7a3ded60630534
          name: 'Quorate: Store limit'
          type: DEPENDENT
          key: 'quorate.store.limit'
          delay: '0'
          units: 'B'
          master_item: {key: quorate.get}
          preprocessing:
            - {type: JSONPATH, parameters: ['$.broker.StoreLimit'], error_handler: DISCARD_VALUE}
            - {type: DISCARD_UNCHANGED_HEARTBEAT, parameters: ['1h']}
        - uuid: 8ff51154f5e6466092e9a618281350a1
          name: 'Quorate: Store usage'
          type: DEPENDENT
          key: 'quorate.store.usage'
          delay: '0'
          units: '%'
          master_item: {key: quorate.get}
          preprocessing:
            - {type: JSONPATH, parameters: ['$.broker.StorePercentUsage'], error_handler: DISCARD_VALUE}
          triggers:
            - uuid: 1200aeb4c57c41838407c9ba6b1ec8ee
              name: 'Quorate: Store usage is critical'
              expression: 'min(/Quorate by HTTP/quorate.store.usage,{$QUORATE.USAGE.TIME})>{$QUORATE.STORE.HIGH}'
              priority: HIGH
            - uuid: 729dcdff38694378bc28c27a078dc2ed
              name: 'Quorate: Store usage is high'
              expression: 'min(/Quorate by HTTP/quorate.store.usage,{$QUORATE.USAGE.TIME})>{$QUORATE.STORE.WARN}'
              priority: AVERAGE
              dependencies:
                - name: 'Quorate: Store usage is critical'
                  expression: 'min(/Quorate by HTTP/quorate.store.usage,{$QUORATE.USAGE.TIME})>{$QUORATE.STORE.HIGH}'
        - uuid: 82043eb6b62d4638b92dda0b1d239b3f
          name: 'Quorate: Temp limit'
          type: DEPENDENT
          key: 'quorate.temp.limit'
          delay: '0'
          units: 'B'
          master_item: {key: quorate.get}
          preprocessing:
            - {type: JSONPATH, parameters: ['$.broker.TempLimit'], error_handler: DISCARD_VALUE}
            - {type: DISCARD_UNCHANGED_HEARTBEAT, parameters: ['1h']}
        - uuid: 1f94451c784f460fbad0a32b48a9f203
          name: 'Quorate: Temp usage'
          type: DEPENDENT
          key: 'quorate.temp.usage'
          delay: '0'
          units: '%'
          master_item: {key: quorate.get}
          preprocessing:
            - {type: JSONPATH, parameters: ['$.broker.TempPercentUsage'], error_handler: DISCARD_VALUE}
          triggers:
            - uuid: 3076e118bff24e9a94a921f53e92c854
              name: 'Quorate: Temp usage is critical'
              expression: 'min(/Quorate by HTTP/quorate.temp.usage,{$QUORATE.USAGE.TIME})>{$QUORATE.TEMP.HIGH}'
              priority: HIGH
            - uuid: 058cf118ad444c0ab66056bd98903062
              name: 'Quorate: Temp usage is high'
              expression: 'min(/Quorate by HTTP/quorate.temp.usage,{$QUORATE.USAGE.TIME})>{$QUORATE.TEMP.WARN}'
              priority: AVERAGE
              dependencies:
                - name: 'Quorate: Temp usage is critical'
                  expression: 'min(/Quorate by HTTP/quorate.temp.usage,{$QUORATE.USAGE.TIME})>{$QUORATE.TEMP.HIGH}'
        - uuid: f26208cfabf34e24b2f25ce36c427dfd
          name: 'Quorate: Enqueue rate'
          type: DEPENDENT
          key: 'quorate.enqueue.rate'
          delay: '0'
          value_type: FLOAT
          units: '!/s'
          master_item: {key: quorate.get}
          preprocessing:
            - {type: JSONPATH, parameters: ['$.broker.TotalEnqueueCount'], error_handler: DISCARD_VALUE}
            - {type: CHANGE_PER_SECOND, parameters: ['']}
        - uuid: 2cd631d0fb1d47c792e98bbed2a8a4b7
          name: 'Quorate: Dequeue rate'
          type: DEPENDENT
          key: 'quorate.dequeue.rate'
          delay: '0'
          value_type: FLOAT
          units: '!/s'
          master_item: {key: quorate.get}
          preprocessing:
            - {type: JSONPATH, parameters: ['$.broker.TotalDequeueCount'], error_handler: DISCARD_VALUE}
            - {type: CHANGE_PER_SECOND, parameters: ['']}
        - uuid: c31d82bac446462ab48015e7d9e354a1
          name: 'Quorate: Consumers'
          type: DEPENDENT
          key: 'quorate.consumers'
          delay: '0'
          master_item: {key: quorate.get}
          preprocessing:
            - {type: JSONPATH, parameters: ['$.broker.TotalConsumerCount'], error_handler: DISCARD_VALUE}
          triggers:
            - uuid: 9c94a8e31d014c6da30dd4de3f71495a
              name: 'Quorate: Too few consumers'
              expression: 'max(/Quorate by HTTP/quorate.consumers,{$QUORATE.CLIENTS.TIME})<{$QUORATE.BROKER.CONSUMERS.MIN}'
              priority: HIGH
        - uuid: 470a8736edd942519d65ce9c7fd7ed54
          name: 'Quorate: Producers'
          type: DEPENDENT
          key: 'quorate.producers'
          delay: '0'
          master_item: {key: quorate.get}
          preprocessing:
            - {type: JSONPATH, parameters: ['$.broker.TotalProducerCount'], error_handler: DISCARD_VALUE}
          triggers:
            - uuid: 381dcc614a2343368bdd36c5b886413a
              name: 'Quorate: Too few producers'
              expression: 'max(/Quorate by HTTP/quorate.producers,{$QUORATE.CLIENTS.TIME})<{$QUORATE.BROKER.PRODUCERS.MIN}'
              priority: HIGH
      discovery_rules:
        - uuid: 5e0f42a162a843e7a54ff4a1ce185107
          name: Destinations
          type: DEPENDENT
          key: quorate.destinations
          delay: '0'
          lifetime: 1d
          master_item: {key: quorate.get}
          preprocessing:
            - {type: JSONPATH, parameters: ['$.discovery'], error_handler: DISCARD_VALUE}
            - {type: DISCARD_UNCHANGED_HEARTBEAT, parameters: ['1h']}
          filter:
            evaltype: AND
            conditions:
              - {macro: '{#NAME}', value: '{$QUORATE.DESTINATION.MATCHES}', formulaid: A}
              - {macro: '{#NAME}', value: '{$QUORATE.DESTINATION.NOT_MATCHES}', operator: NOT_MATCHES_REGEX, formulaid: B}
          item_prototypes:
            - uuid: 2b2f5f4f6cc34f0c93deb005b8e32da3
              name: '{#TYPE} {#NAME}: Pending messages'
              type: DEPENDENT
              key: 'quorate.destination.size[{#ID}]'
              delay: '0'
              master_item: {key: quorate.get}
              preprocessing:
                - {type: JSONPATH, parameters: ["$.destinations['{#ID}'].QueueSize"], error_handler: DISCARD_VALUE}
              trigger_prototypes:
                - uuid: 1da5802a9c2b485eba2e37bb1bf7af28
                  name: '{#TYPE} {#NAME}: Too many pending messages'
                  expression: 'min(/Quorate by HTTP/quorate.destination.size[{#ID}],{$QUORATE.SIZE.TIME})>{$QUORATE.SIZE.WARN:"{#NAME}"}'
                  priority: AVERAGE
                  manual_close: 'YES'
            - uuid: 48ecd799c7bd455cafd8a1df47cdbc8c
              name: '{#TYPE} {#NAME}: Consumers'
              type: DEPENDENT
              key: 'quorate.destination.consumers[{#ID}]'
              delay: '0'
              master_item: {key: quorate.get}
              preprocessing:
                - {type: JSONPATH, parameters: ["$.destinations['{#ID}'].ConsumerCount"], error_handler: DISCARD_VALUE}
              trigger_prototypes:
                - uuid: 1a7fed0fe4af419ebf7e263738856fb9
                  name: '{#TYPE} {#NAME}: Too few consumers'
                  expression: 'max(/Quorate by HTTP/quorate.destination.consumers[{#ID}],{$QUORATE.CLIENTS.TIME})<{$QUORATE.CONSUMERS.MIN:"{#NAME}"}'
                  priority: AVERAGE
                  manual_close: 'YES'
                  dependencies:
                    - name: 'Quorate: Too few consumers'
                      expression: 'max(/Quorate by HTTP/quorate.consumers,{$QUORATE.CLIENTS.TIME})<{$QUORATE.BROKER.CONSUMERS.MIN}'
            - uuid: b2b2ec733c1943f6b07c1869a950c4f5
              name: '{#TYPE} {#NAME}: Producers'
              type: DEPENDENT
              key: 'quorate.destination.producers[{#ID}]'
              delay: '0'
              master_item: {key: quorate.get}
              preprocessing:
                - {type: JSONPATH, parameters: ["$.destinations['{#ID}'].ProducerCount"], error_handler: DISCARD_VALUE}
              trigger_prototypes:
                - uuid: 66b145d26c03433b85c757aaeca7e1e6
                  name: '{#TYPE} {#NAME}: Too few producers'
                  expression: 'max(/Quorate by HTTP/quorate.destination.producers[{#ID}],{$QUORATE.CLIENTS.TIME})<{$QUORATE.PRODUCERS.MIN:"{#NAME}"}'
                  priority: AVERAGE
                  manual_close: 'YES'
                  dependencies:
                    - name: 'Quorate: Too few producers'
                      expression: 'max(/Quorate by HTTP/quorate.producers,{$QUORATE.CLIENTS.TIME})<{$QUORATE.BROKER.PRODUCERS.MIN}'
            - uuid: 6c3ae854a5314a2aab49f38d9db8a4b7
              name: '{#TYPE} {#NAME}: Memory usage'
              type: DEPENDENT
              key: 'quorate.destination.memory.usage[{#ID}]'
              delay: '0'
              units: '%'
              master_item: {key: quorate.get}
              preprocessing:
                - {type: JSONPATH, parameters: ["$.destinations['{#ID}'].MemoryPercentUsage"], error_handler: DISCARD_VALUE}
              trigger_prototypes:
                - uuid: 8a5178864e4e4fadb0b3f42938a74ea0
                  name: '{#TYPE} {#NAME}: Memory usage is critical'
                  expression: 'min(/Quorate by HTTP/quorate.destination.memory.usage[{#ID}],{$QUORATE.USAGE.TIME})>{$QUORATE.MEMORY.HIGH:"{#NAME}"}'
                  priority: HIGH
                  manual_close: 'YES'
                - uuid: eda6b89885fc4634bea181739f362c7e
                  name: '{#TYPE} {#NAME}: Memory usage is high'
                  expression: 'min(/Quorate by HTTP/quorate.destination.memory.usage[{#ID}],{$QUORATE.USAGE.TIME})>{$QUORATE.MEMORY.WARN:"{#NAME}"}'
                  priority: AVERAGE
                  manual_close: 'YES'
                  dependencies:
                    - name: '{#TYPE} {#NAME}: Memory usage is critical'
                      expression: 'min(/Quorate by HTTP/quorate.destination.memory.usage[{#ID}],{$QUORATE.USAGE.TIME})>{$QUORATE.MEMORY.HIGH:"{#NAME}"}'
            - uuid: ef39f5e8aff948cbbbddccd5ba5d693e
              name: '{#TYPE} {#NAME}: Enqueue rate'
              type: DEPENDENT
              key: 'quorate.destination.enqueue.rate[{#ID}]'
              delay: '0'
              value_type: FLOAT
              units: '!/s'
              master_item: {key: quorate.get}
              preprocessing:
                - {type: JSONPATH, parameters: ["$.destinations['{#ID}'].EnqueueCount"], error_handler: DISCARD_VALUE}
                - {type: CHANGE_PER_SECOND, parameters: ['']}
            - uuid: 90f7ffcad5c74bbc8e26fbd1eda3e787
              name: '{#TYPE} {#NAME}: Dequeue rate'
              type: DEPENDENT
              key: 'quorate.destination.dequeue.rate[{#ID}]'
              delay: '0'
              value_type: FLOAT
              units: '!/s'
              master_item: {key: quorate.get}
              preprocessing:
                - {type: JSONPATH, parameters: ["$.destinations['{#ID}'].DequeueCount"], error_handler: DISCARD_VALUE}
                - {type: CHANGE_PER_SECOND, parameters: ['']}
            - uuid: c755725214dd43d7b88355cdcfafcc90
              name: '{#TYPE} {#NAME}: Expired messages'
              type: DEPENDENT
              key: 'quorate.destination.expired[{#ID}]'
              delay: '0'
              description: 'Since the node became master.'
              master_item: {key: quorate.get}
              preprocessing:
                - {type: JSONPATH, parameters: ["$.destinations['{#ID}'].ExpiredCount"], error_handler: DISCARD_VALUE}
              trigger_prototypes:
                - uuid: 0d1c7343a6fc44acb6c3b969db2df521
                  name: '{#TYPE} {#NAME}: Messages have expired'
                  expression: 'change(/Quorate by HTTP/quorate.destination.expired[{#ID}])>{$QUORATE.EXPIRED.WARN:"{#NAME}"}'
                  priority: AVERAGE
                  manual_close: 'YES'
          trigger_prototypes:
            - uuid: ad2b7ab787814089a91cf94a3e3dbafb
              name: '{#TYPE} {#NAME}: Messages arrive faster than they leave'
              expression: 'avg(/Quorate by HTTP/quorate.destination.enqueue.rate[{#ID}],{$QUORATE.RATE.TIME})>{$QUORATE.RATE.FACTOR}*avg(/Quorate by HTTP/quorate.destination.dequeue.rate[{#ID}],{$QUORATE.RATE.TIME})'
              priority: WARNING
              manual_close: 'YES'
        - uuid: 76447742f51745ebb155cb427bbb78e5
          name: Nodes
          type: SCRIPT
          key: quorate.nodes
          delay: 10m
          lifetime: 1d
          parameters:
            - {name: urls, value: '{$QUORATE.URLS}'}
          params: |
            return JSON.stringify(JSON.parse(value).urls.split(',').map(function (url) {
              return {'{#URL}': url.trim().replace(/\/$/, '')};
            }));
          item_prototypes:
            - uuid: 337a4cfc20dd4a5699f599d91c32996a
              name: 'Node {#URL}: Ready'
              type: HTTP_AGENT
              key: 'quorate.node.ready["{#URL}"]'
              delay: '{$QUORATE.INTERVAL}'
              timeout: '{$QUORATE.TIMEOUT}'
              url: '{#URL}/readyz'
              status_codes: '200'
              description: '1 if the node is a serving master, or a slave that has caught up.'
              preprocessing:
                - {type: CHECK_NOT_SUPPORTED, parameters: [''], error_handler: CUSTOM_VALUE, error_handler_params: '0'}
                - {type: JAVASCRIPT, parameters: ["return value === '0' ? 0 : 1;"]}
              trigger_prototypes:
                - uuid: 899fc6a4bccd48a0b1c5bb9a8da17faf
                  name: 'Node {#URL}: Not ready'
                  expression: 'max(/Quorate by HTTP/quorate.node.ready["{#URL}"],#3)=0'
                  priority: HIGH
  triggers:
    - uuid: fa9a0d09d4334dbd9bcaeaadd82e30ea
      name: 'Quorate: Messages arrive faster than they leave'
      expression: 'avg(/Quorate by HTTP/quorate.enqueue.rate,{$QUORATE.RATE.TIME})>{$QUORATE.RATE.FACTOR}*avg(/Quorate by HTTP/quorate.dequeue.rate,{$QUORATE.RATE.TIME})'
      priority: WARNING
