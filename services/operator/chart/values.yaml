# Holds the broker and the operator. Build it with services/operator/Dockerfile and push it to your registry.
image:
  repository: effectmq
  tag: "" # the chart's appVersion
  pullSecrets: []

operator:
  # One operator manages all clusters of its namespace.
  enabled: true
  replicas: 1
  resources:
    requests: { cpu: 50m, memory: 128Mi }
  nodeSelector: {}
  tolerations: []

cluster:
  enabled: true
  # false: the pool `nodes` has all roles. true: the pools `meta`, `journals` and `brokers`. It cannot be changed later.
  separateRoles: false
  # true gives each pool that has no memory limit its memory request as the limit. Unset: `helm install` does that, and `helm upgrade`
  # keeps what the cluster has. Set it if you use `helm template`, which cannot see the cluster.
  limitMemory: null
  # Each pool also takes nodeSelector, tolerations and podTemplate; storage also takes className.
  nodes:
    replicas: 3
    storage: { size: 10Gi }
    resources:
      requests: { cpu: 500m, memory: 1Gi }
  meta:
    replicas: 3
    storage: { size: 2Gi }
    resources:
      requests: { cpu: 100m, memory: 256Mi }
  journals:
    replicas: 3
    storage: { size: 10Gi }
    resources:
      requests: { cpu: 500m, memory: 1Gi }
  # They store nothing. Unset replicas: 2 with separate roles, else 0.
  brokers:
    resources:
      requests: { cpu: 500m, memory: 1Gi }
  replicationFactor: 3
  # Values of the label topology.kubernetes.io/zone. Nodes are spread over them, and so are replicas.
  zones: []
  # Settings of the broker by dotted or nested keys, such as log.level: debug
  # The ports of the pods and Services follow them: rocketmq.enabled: true adds RocketMQ's.
  config: {}
  # Variables of the pods, for settings that come from Secrets.
  env: []
  podAnnotations: {}
  # Merged into the pods: volumes, service account, security context, scheduling. The broker's container is named effectmq.
  podTemplate: {}
  # [IPv4, IPv6] or [IPv6, IPv4] for dual-stack Services. Empty: the primary family of the Kubernetes cluster.
  ipFamilies: []
  # { schedule: "0 3 * * *", keep: 7, url: s3://BUCKET/FOLDER, endpoint: https://..., credentialsSecret: NAME }
  backup: {}
  # A new cluster begins with this backup: { url: s3://BUCKET/FOLDER/BACKUP, endpoint: https://..., credentialsSecret: NAME }
  restore: {}
  # clientsSecret: tls.crt and tls.key for all protocols and the admin API. nodesSecret: these and ca.crt, between nodes.
  tls: {}
  service:
    type: ClusterIP
  # A Service for each node: { type: NodePort, firstNodePort: 30092 } or { type: LoadBalancer, host: "kafka-{id}.example.com" }
  # Kafka clients inside Kubernetes then get listeners of their own, behind the Service RELEASE-kafka.
  externalKafka: {}
  # Delete: the volumes and secrets go when the cluster is uninstalled.
  deletionPolicy: Retain

# A superuser and administrator, whose generated password is in the Secret RELEASE-admin-credentials.
adminUser:
  enabled: true
  name: admin

# Scales the pool `brokers`. Each process uses one core.
autoscaling:
  enabled: false
  minReplicas: 2
  maxReplicas: 10
  cpuAverage: 600m

monitoring:
  # These two need the Prometheus operator.
  serviceMonitor: false
  alerts: false
  # A ConfigMap for Grafana's sidecar.
  dashboard: false
  # Labels by which your Prometheus selects monitors and rules.
  labels: {}
