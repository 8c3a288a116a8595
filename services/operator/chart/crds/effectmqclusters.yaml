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
                brokers:
                  description: Nodes that only serve clients and store nothing. The scale subresource sets their number.
                  type: object
                  default: {}
                  properties:
                    replicas: { type: integer, minimum: 0, maximum: 200, default: 0 }
                    resources: *anything
                    nodeSelector: *strings
                    tolerations: *objects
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
                  description: Settings of the broker by their dotted keys. A change restarts the nodes one by one.
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                env: *objects
                podAnnotations: *strings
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
                  description: A Service for each node, whose address Kafka clients are told. {id} stands for the node's number.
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
