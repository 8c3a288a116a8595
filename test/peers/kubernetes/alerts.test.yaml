# For promtool: all is well for five minutes, then everything goes wrong.
rule_files: [../../../services/operator/chart/files/alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - { series: 'up{job="effectmq",instance="a"}', values: 1x4 0x20 }
      - { series: 'up{job="effectmq",instance="restarted"}', values: 1 0 0 1x22 }
      - { series: 'up{job="other",instance="b"}', values: 0x25 }
      - { series: 'effectmq_alarm_active{job="effectmq",name="metadata-no-leader"}', values: 0x4 1x20 }
      - { series: 'effectmq_alarm_active{job="effectmq",name="storage-takes-no-writes"}', values: 0x4 1x20 }
      - { series: 'effectmq_alarm_active{job="effectmq",name="storage-damaged"}', values: 0x4 1x20 }
      - { series: 'effectmq_alarm_active{job="effectmq",name="storage-space-low"}', values: 0x4 1x20 }
      - { series: 'effectmq_alarm_active{job="effectmq",name="event-loop-slow"}', values: 0x4 1x20 }
      - { series: 'effectmq_alarm_active{job="effectmq",name="connections-near-limit"}', values: 0x4 1x20 }
      - { series: 'effectmq_alarm_active{job="effectmq",name="connector-stalled"}', values: 0x4 1x20 }
      - { series: 'effectmq_shard_groups_offline{job="effectmq",instance="a"}', values: 0x4 2x20 }
      - { series: 'effectmq_shard_groups_offline{job="effectmq",instance="b"}', values: 0x4 2x20 }
      - { series: 'effectmq_shard_group_replicas{job="effectmq",group="1"}', values: 3x25 }
      - { series: 'effectmq_shard_group_replicas_in_sync{job="effectmq",group="1"}', values: 3 2 2 3 3 2x20 }
      - { series: 'effectmq_peers_messages_lost_total{job="effectmq"}', values: 0x4 1+1x20 }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="EffectMQNodeDown"}', value: 1 }
          - { labels: '{alertname="EffectMQNoLeader"}', value: 1 }
          - { labels: '{alertname="EffectMQGroupsOffline"}', value: 1 }
          - { labels: '{alertname="EffectMQReplicasBehind"}', value: 1 }
          - { labels: '{alertname="EffectMQStorageFails"}', value: 1 }
          - { labels: '{alertname="EffectMQStorageDamaged"}', value: 1 }
          - { labels: '{alertname="EffectMQDiskLow"}', value: 1 }
          - { labels: '{alertname="EffectMQOverloaded"}', value: 1 }
          - { labels: '{alertname="EffectMQNearLimit"}', value: 1 }
          - { labels: '{alertname="EffectMQConnectorStalled"}', value: 1 }
          - { labels: '{alertname="EffectMQMessagesLost"}', value: 1 }
