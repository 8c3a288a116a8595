apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: topics.effectmq.io
spec:
  group: effectmq.io
  scope: Namespaced
  names: { kind: Topic, plural: topics, singular: topic, categories: [effectmq] }
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources: { status: {} }
      additionalPrinterColumns:
        - { name: Cluster, type: string, jsonPath: .spec.cluster }
        - { name: State, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].reason' }
        - { name: Message, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].message' }
      schema:
        openAPIV3Schema:
          type: object
          required: [spec]
          properties:
            status: { type: object, x-kubernetes-preserve-unknown-fields: true }
            spec:
              type: object
              required: [cluster]
              x-kubernetes-validations:
                - rule: >-
                    self.cluster == oldSelf.cluster && self.tenant == oldSelf.tenant &&
                    has(self.name) == has(oldSelf.name) && (!has(self.name) || self.name == oldSelf.name)
                  message: cluster, tenant and name cannot be changed
              properties:
                cluster: { type: string, minLength: 1, maxLength: 40, description: An EffectMQCluster of this namespace. }
                tenant: { type: string, minLength: 1, maxLength: 256, default: default }
                name:
                  description: The name in the broker, if it differs from that of this resource.
                  type: string
                  maxLength: 256
                  pattern: "[^.]"
                deletionPolicy:
                  description: Whether the topic is deleted from the broker with this resource.
                  type: string
                  enum: [Retain, Delete]
                  default: Retain
                partitions: { type: integer, minimum: 1, description: They can only grow. }
                replicas: { type: integer, minimum: 1, maximum: 7 }
                engine: { type: string }
                retentionMs: { type: integer, format: int64, minimum: 0 }
                retentionBytes: { type: integer, format: int64, minimum: 0 }
                cleanup: { type: string, enum: [delete, compact, "compact,delete"] }
                durability: { type: string, enum: [fsync, interval, os] }
                mqttFilter: { type: string, description: MQTT messages that match are appended to the topic. }
                settings:
                  {
                    type: object,
                    additionalProperties: { type: string },
                    description: All of the topic's further Kafka settings.,
                  }
