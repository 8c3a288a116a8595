# Three nodes on one machine: see docs/how-to/container.md.
name: effectmq

x-node: &node
  image: effectmq:0.11.0
  pull_policy: never
  restart: unless-stopped
  mem_limit: ${NODE_MEMORY:-0}
  stop_grace_period: 60s
  healthcheck:
    test:
      [
        CMD,
        node,
        -e,
        "fetch('http://127.0.0.1:9644/health/ready').then((answer) => process.exit(answer.ok ? 0 : 1), () => process.exit(1))",
      ]
    interval: 5s
    start_period: 2m

x-settings: &settings
  EFFECTMQ_CLUSTER_NODES: 1@node1:9645,2@node2:9645,3@node3:9645
  EFFECTMQ_CLUSTER_SECRET: ${CLUSTER_SECRET:?set it to the output of openssl rand -hex 16}
  EFFECTMQ_CLUSTER_RPC_HOST: 0.0.0.0
  EFFECTMQ_AUTH_REQUIRED: "true"

# Kafka clients in other containers use node1:9092, node2:9092 and node3:9092. The published ports lead to the listener "outside".
services:
  node1:
    <<: *node
    environment:
      <<: *settings
      EFFECTMQ_NODE_ID: 1
      EFFECTMQ_KAFKA_ADVERTISED_HOST: node1
      EFFECTMQ_KAFKA_LISTENERS: '[{"name": "outside", "port": 9094, "advertisedHost": "${KAFKA_HOST:-localhost}", "advertisedPort": 9092}]'
    ports: ["1883:1883", "9092:9094", "5672:5672"]
    volumes: [node1:/data]
  node2:
    <<: *node
    environment:
      <<: *settings
      EFFECTMQ_NODE_ID: 2
      EFFECTMQ_KAFKA_ADVERTISED_HOST: node2
      EFFECTMQ_KAFKA_LISTENERS: '[{"name": "outside", "port": 9094, "advertisedHost": "${KAFKA_HOST:-localhost}", "advertisedPort": 9102}]'
    ports: ["1893:1883", "9102:9094", "5682:5672"]
    volumes: [node2:/data]
  node3:
    <<: *node
    environment:
      <<: *settings
      EFFECTMQ_NODE_ID: 3
      EFFECTMQ_KAFKA_ADVERTISED_HOST: node3
      EFFECTMQ_KAFKA_LISTENERS: '[{"name": "outside", "port": 9094, "advertisedHost": "${KAFKA_HOST:-localhost}", "advertisedPort": 9112}]'
    ports: ["1903:1883", "9112:9094", "5692:5672"]
    volumes: [node3:/data]

volumes: { node1: {}, node2: {}, node3: {} }
