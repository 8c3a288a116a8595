apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: users.effectmq.io
spec:
  group: effectmq.io
  scope: Namespaced
  names: { kind: User, plural: users, singular: user, categories: [effectmq] }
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
                  description: Whether the user is deleted from the broker with this resource.
                  type: string
                  enum: [Retain, Delete]
                  default: Delete
                passwordSecret:
                  description: Without it a password is generated into the Secret NAME-credentials.
                  type: object
                  required: [name]
                  properties:
                    name: { type: string, pattern: "^[a-z0-9][a-z0-9.-]*$" }
                    key: { type: string, default: password }
                superuser: { type: boolean, default: false, description: Access rules do not apply to it. }
                role: { type: string, enum: [viewer, operator, administrator], description: In the admin API and the dashboard. }
