apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: effectmqclusters.effectmq.io
spec:
  group: effectmq.io
  scope: Namespaced
  names:
    { kind: EffectMQCluster, plural: effectmqclusters, singular: effectmqcluster, shortNames: [emqc], categories: [effectmq] }
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
        scale:
          specReplicasPath: .spec.brokers.replicas
          statusReplicasPath: .status.brokers
          labelSelectorPath: .status.brokerSelector
      additionalPrinterColumns:
        - { name: Nodes, type: string, jsonPath: .status.readyNodes }
        - { name: State, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].reason' }
        - { name: Message, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].message' }
        - { name: Age, type: date, jsonPath: .metadata.creationTimestamp }
      schema:
        openAPIV3Schema:
          type: object
          required: [spec]
          x-kubernetes-validations:
            - rule: self.metadata.name.matches('^[a-z][a-z0-9-]{0,39}$')
              message: the name begins with a letter, and has at most 40 letters, digits and dashes
          properties:
            spec:
              type: object
              required: [image]
              x-kubernetes-validations:
                - rule: has(self.nodes) != has(self.meta) && has(self.meta) == has(self.journals)
                  message: declare either nodes, or meta and journals
                - rule: has(self.nodes) || self.brokers.replicas > 0
                  message: a cluster with separate roles needs at least one broker
                - rule: has(self.nodes) == has(oldSelf.nodes)
                  message: a cluster cannot change between combined and separate roles
                - rule: has(self.tls.nodesSecret) == has(oldSelf.tls.nodesSecret)
                  message: TLS between nodes cannot be turned on or off, because nodes with and without it do not reach each other
              properties:
                image: { type: string, minLength: 1 }
                imagePullSecrets: &objects
                  type: array
                  items: { type: object, x-kubernetes-preserve-unknown-fields: true }
                nodes:
                  description: Nodes with all roles. Each of them votes.
                  type: object
                  required: [replicas]
                  properties: &voters
                    replicas: { type: integer, enum: [1, 3, 4, 5, 6, 7] }
                    storage: &storage
                      description: The volume of each node. It can grow if its class allows that.
                      type: object
                      properties:
                        size: { type: string, default: 10Gi, pattern: '^[0-9]+(\.[0-9]+)?[MGTP]i?$' }
                        className: { type: string, description: Applies to new volumes. }
                    resources: &anything { type: object, x-kubernetes-preserve-unknown-fields: true }
                    nodeSelector: &strings { type: object, additionalProperties: { type: string } }
                    tolerations: *objects
                    podTemplate: &podTemplate
                      description: Merged into the pods. The broker's container is named effectmq.
                      type: object
                      properties:
                        metadata: { type: object, properties: { labels: *strings, annotations: *strings } }
                        spec:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          properties:
                            volumes: &named
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                required: [name]
                                properties: { name: { type: string } }
                            containers:
                              type: array
                              items:
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                                required: [name]
                                properties: { name: { type: string }, env: *named, volumeMounts: *named }
                meta:
                  description: Nodes that only keep the metadata and vote.
                  type: object
                  required: [replicas]
                  properties: *voters
                journals:
                  description: Nodes that only store replicas.
                  type: object
                  required: [replicas]
                  properties:
                    replicas:
                      type: integer
                      minimum: 1
                      maximum: 100
                      x-kubernetes-validations: [{ rule: self != 2, message: two replicas take no writes while either is down }]
                    storage: *storage
                    resources: *anything
                    nodeSelector: *strings
                    tolerations: *objects
                    podTemplate: *podTemplate
                brokers:
                  description: Nodes that only serve clients and store nothing. The scale subresource sets their number.
                  type: object
                  default: {}
                  properties:
                    replicas: { type: integer, minimum: 0, maximum: 200, default: 0 }
                    resources: *anything
                    nodeSelector: *strings
                    tolerations: *objects
                    podTemplate: *podTemplate
                replicationFactor:
                  description: Replicas of all data, as far as there are nodes that store data.
                  type: integer
                  minimum: 1
                  maximum: 7
                  default: 3
                zones:
                  description: Values of topology.kubernetes.io/zone. Each new node is bound to one, which is its rack.
                  type: array
                  x-kubernetes-list-type: set
                  items: { type: string, maxLength: 63, pattern: "^[A-Za-z0-9]([A-Za-z0-9_.-]*[A-Za-z0-9])?$" }
                config:
                  description: Settings of the broker by dotted or nested keys. A change restarts the nodes one by one.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                env: *objects
                podAnnotations: *strings
                podTemplate: *podTemplate
                ipFamilies:
                  description: The address families of the Services, the primary one first. Unset, that of the Kubernetes cluster.
                  type: array
                  minItems: 1
                  x-kubernetes-list-type: set
                  items: { type: string, enum: [IPv4, IPv6] }
                backup:
                  description: Scheduled backups of all nodes to S3.
                  type: object
                  required: [schedule, url, endpoint]
                  properties:
                    schedule: { type: string, description: As for a CronJob. }
                    timeZone: { type: string }
                    suspend: { type: boolean }
                    keep: { type: integer, minimum: 1, default: 7, description: Older backups than so many are deleted. }
                    url:
                      description: s3://BUCKET/FOLDER. Each cluster needs a folder of its own.
                      type: string
                      pattern: "^s3://[a-z0-9][a-z0-9.-]*(/[A-Za-z0-9._=-]+)+/?$"
                    endpoint: &endpoint { type: string, pattern: "^https?://" }
                    region: { type: string }
                    pathStyle: { type: boolean }
                    credentialsSecret: &credentials
                      type: string
                      description: A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Without it, the pod's role is used.
                    caSecret: &ca { type: string, description: A Secret with the ca.crt of a private S3 server. }
                    podTemplate: *podTemplate
                restore:
                  description: The backup that a new cluster begins with. It has no effect on a cluster that has data.
                  type: object
                  required: [url, endpoint]
                  properties:
                    url:
                      description: s3://BUCKET/FOLDER/BACKUP, as effectmq backup --list prints it.
                      type: string
                      pattern: "^s3://[a-z0-9][a-z0-9.-]*(/[A-Za-z0-9._=-]+)+/[0-9-]{10}T[0-9.]{10}Z/?$"
                    nodeIds:
                      description: The ids of the backup's nodes, the voters first. Unset, they are 1, 2, 3 and so on.
                      type: array
                      maxItems: 107
                      x-kubernetes-list-type: set
                      items: { type: integer, minimum: 1 }
                    endpoint: *endpoint
                    region: { type: string }
                    pathStyle: { type: boolean }
                    credentialsSecret: *credentials
                    caSecret: *ca
                tls:
                  type: object
                  default: {}
                  properties:
                    clientsSecret: { type: string, description: A Secret with tls.crt and tls.key for clients and the admin API. }
                    nodesSecret:
                      { type: string, description: "A Secret with tls.crt, tls.key and ca.crt for traffic between nodes." }
                service:
                  description: The Service for clients.
                  type: object
                  properties:
                    type: { type: string, enum: [ClusterIP, NodePort, LoadBalancer] }
                    annotations: *strings
                externalKafka:
                  description: A Service for each node, whose address Kafka clients outside Kubernetes are told. {id} stands for the node's number.
                  type: object
                  required: [type]
                  x-kubernetes-validations:
                    - rule: self.type == 'NodePort' || (has(self.host) && self.host.contains('{id}'))
                      message: load balancers need a host with {id} in it
                  properties:
                    type: { type: string, enum: [NodePort, LoadBalancer] }
                    host:
                      {
                        type: string,
                        maxLength: 253,
                        description: With NodePort the default is the address of the pod's machine.,
                      }
                    firstNodePort: { type: integer, minimum: 1, maximum: 65535, default: 30092 }
                    annotations: *strings
                deletionPolicy:
                  description: Whether volumes and secrets are deleted with this resource.
                  type: string
                  enum: [Retain, Delete]
                  default: Retain
            status:
              type: object
              x-kubernetes-preserve-unknown-fields: true
              properties:
                brokers: { type: integer }
                brokerSelector: { type: string }
