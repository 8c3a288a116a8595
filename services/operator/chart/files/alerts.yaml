# Alert rules for Prometheus. As a file they apply to jobs whose name begins with effectmq; the chart narrows them to its release.
groups:
  - name: effectmq
    rules:
      - alert: EffectMQNodeDown
        expr: up{job=~"effectmq.*"} == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          action: Read the pod's events and log. If its disk is lost, delete its volume claim and its pod, and the operator replaces the node.
      - alert: EffectMQNoLeader
        expr: effectmq_alarm_active{job=~"effectmq.*",name="metadata-no-leader"} > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} knows no leader of the metadata"
          action: Bring a majority of the voters back, or repair the network between them. Delete no volume.
      - alert: EffectMQGroupsOffline
        expr: max by (namespace, job) (effectmq_shard_groups_offline{job=~"effectmq.*"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} shard groups have no majority of replicas, so their clients wait"
          action: Run effectmq cluster status to see which nodes they wait for, and start those.
      - alert: EffectMQReplicasBehind
        expr: effectmq_shard_group_replicas_in_sync{job=~"effectmq.*"} < effectmq_shard_group_replicas{job=~"effectmq.*"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Shard group {{ $labels.group }} has replicas that are not in sync
          action: Restart no other node. Find the one that lags with effectmq cluster status, and check its disk and network.
      - alert: EffectMQStorageFails
        expr: effectmq_alarm_active{job=~"effectmq.*",name=~"storage-takes-no-writes|storage-hangs|metadata-fault|object-store-away"} > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} takes no writes: {{ $labels.name }}"
          action: Run effectmq alarm list on that node for the cause. If the disk is full, raise storage.size or shorten the retention.
      - alert: EffectMQStorageDamaged
        expr: effectmq_alarm_active{job=~"effectmq.*",name=~"storage-damaged|storage-set-aside"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has damaged files: {{ $labels.name }}"
          action: Run effectmq alarm list on that node for the file, and check its disk.
      - alert: EffectMQDiskLow
        expr: effectmq_alarm_active{job=~"effectmq.*",name=~"storage-space-low|storage-reserve-reached"} > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is running out of disk space: {{ $labels.name }}"
          action: Raise storage.size, shorten the retention of large topics, or delete one. Publishers are stopped at the reserve.
      - alert: EffectMQOverloaded
        expr: effectmq_alarm_active{job=~"effectmq.*",name=~"event-loop-slow|storage-slow|memory-high|memory-tenant-high"} > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is overloaded: {{ $labels.name }}"
          action: Give each pod a whole core, more memory or a faster volume, or add nodes.
      - alert: EffectMQNearLimit
        expr: effectmq_alarm_active{job=~"effectmq.*",name=~".*-near-limit"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} will soon refuse more: {{ $labels.name }}"
          action: Raise the limit that effectmq alarm list names with effectmq config set, or add nodes.
      - alert: EffectMQConnectorStalled
        expr: effectmq_alarm_active{job=~"effectmq.*",name="connector-stalled"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A connector on {{ $labels.instance }} makes no progress
          action: Run effectmq alarm list on that node for the connector and the cause, and fix its target. Messages wait meanwhile.
      - alert: EffectMQMessagesLost
        expr: increase(effectmq_peers_messages_lost_total{job=~"effectmq.*"}[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: Messages for offline sessions expired on {{ $labels.instance }} before their shard group returned
          action: Bring the offline groups back, and lengthen the retention of the MQTT log.
