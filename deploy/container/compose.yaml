# A cluster of three nodes. See docs/kubernetes.md.
#
# Set the variables below in the shell or in an .env file in this directory, then run: docker compose up --build --wait
# Clients use failover:(tcp://localhost:61616,tcp://localhost:61617,tcp://localhost:61618).
name: quorate

x-node: &node
  build: {context: ../.., dockerfile: Containerfile}
  restart: unless-stopped
  mem_limit: 1g # a node sizes itself to this limit; see docs/production.md
  stop_grace_period: 40s # a master transfers leadership before it stops
  healthcheck: # as in the Containerfile, because an image in the OCI format has none
    test: [CMD, /quorate, status, --ready]
    interval: 5s
    start_period: 60s

x-environment: &environment
  QUORATE_PEERS: node1:61619,node2:61619,node3:61619
  QUORATE_SECURITY_TOKEN: ${QUORATE_SECURITY_TOKEN:?set a secret that the nodes share}
  ACTIVEMQ_CONNECTION_USER: ${ACTIVEMQ_CONNECTION_USER:-app}
  ACTIVEMQ_CONNECTION_PASSWORD: ${ACTIVEMQ_CONNECTION_PASSWORD:?set the password of the clients}
  ACTIVEMQ_WEB_USER: ${ACTIVEMQ_WEB_USER:-admin}
  ACTIVEMQ_WEB_PASSWORD: ${ACTIVEMQ_WEB_PASSWORD:?set the password of the web console}

services:
  node1:
    <<: *node
    hostname: node1
    environment:
      <<: *environment
      QUORATE_SELF: node1:61619
    ports: ["127.0.0.1:61616:61616", "127.0.0.1:8161:8161"]
    volumes: ["node1:/data"]
  node2:
    <<: *node
    hostname: node2
    environment:
      <<: *environment
      QUORATE_SELF: node2:61619
    ports: ["127.0.0.1:61617:61616", "127.0.0.1:8162:8161"]
    volumes: ["node2:/data"]
  node3:
    <<: *node
    hostname: node3
    environment:
      <<: *environment
      QUORATE_SELF: node3:61619
    ports: ["127.0.0.1:61618:61616", "127.0.0.1:8163:8161"]
    volumes: ["node3:/data"]

volumes:
  node1:
  node2:
  node3:
