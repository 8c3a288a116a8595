# For `effectmq apply cluster.yaml`. The tests use the same file.
tenants:
  default:
    topics:
      readings: { mqttFilter: "readings/#" }
    rules:
      too-hot:
        sql: SELECT payload AS reading FROM "readings/+" WHERE payload > 30
        actions:
          - { to: mqtt, topic: alerts/heat }
