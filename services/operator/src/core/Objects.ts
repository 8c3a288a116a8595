/**
 * Kubernetes objects, as far as the operator reads them, and where the API has each kind.
 */
import { type Json, stableJson } from "@effectmq/schemas/metadata/StableJson"

export const apiGroup = "effectmq.io"
export const ownVersion = `${apiGroup}/v1alpha1`

export const kinds = {
  ConfigMap: ["v1", "configmaps"],
  Event: ["v1", "events"],
  PersistentVolumeClaim: ["v1", "persistentvolumeclaims"],
  Pod: ["v1", "pods"],
  Secret: ["v1", "secrets"],
  Service: ["v1", "services"],
  StatefulSet: ["apps/v1", "statefulsets"],
  PodDisruptionBudget: ["policy/v1", "poddisruptionbudgets"],
  Lease: ["coordination.k8s.io/v1", "leases"],
  EffectMQCluster: [ownVersion, "effectmqclusters"],
  Topic: [ownVersion, "topics"],
  User: [ownVersion, "users"]
} as const

export type Kind = keyof typeof kinds
export type Strings = Readonly<Record<string, string>>

export interface Metadata {
  readonly name: string
  readonly namespace?: string
  readonly uid?: string | undefined
  readonly resourceVersion?: string | undefined
  readonly generation?: number
  readonly creationTimestamp?: string
  readonly deletionTimestamp?: string
  readonly labels?: Strings
  readonly annotations?: Strings
  readonly finalizers?: ReadonlyArray<string>
  readonly ownerReferences?: ReadonlyArray<object>
}

export interface KubeObject {
  readonly kind: Kind
  readonly metadata: Metadata
  readonly spec?: object
  readonly data?: Strings
}

export interface Condition {
  readonly type: string
  readonly status: "True" | "False"
  readonly reason: string
  readonly message: string
  readonly lastTransitionTime?: string | undefined
  readonly observedGeneration?: number | undefined
}

export interface Pod extends KubeObject {
  readonly status?: {
    readonly podIP?: string
    readonly conditions?: ReadonlyArray<{ readonly type: string; readonly status: string }>
  }
}

export interface StatefulSet extends KubeObject {
  readonly status?: { readonly observedGeneration?: number }
}

export interface Claim extends KubeObject {
  readonly spec: { readonly storageClassName?: string; readonly resources: { readonly requests: { readonly storage: string } } }
}

export const isDeleted = ({ metadata }: KubeObject): boolean => metadata.deletionTimestamp !== undefined

export const isReady = (pod: Pod | undefined): boolean =>
  pod !== undefined &&
  !isDeleted(pod) &&
  (pod.status?.conditions ?? []).some(({ status, type }) => type === "Ready" && status === "True")

export const referenceTo = ({ kind, metadata: { name, uid } }: KubeObject) => ({ apiVersion: kinds[kind][0], kind, name, uid })

export const isSameJson = (one: unknown, other: unknown): boolean => stableJson(one as Json) === stableJson(other as Json)

const prefixes = "kMGTP"

/** Of a quantity such as `10Gi` or `1500M`. */
export const bytesOf = (quantity: string): number => {
  const [, digits, prefix = "", binary] = /^([\d.]+)([kKMGTP])?(i)?$/.exec(quantity) ?? []
  return (
    Number(digits) * (binary === undefined ? 1000 : 1024) ** (prefix === "" ? 0 : prefixes.indexOf(prefix.replace("K", "k")) + 1)
  )
}

export const condition = (type: string, isTrue: boolean, reason: string, message = ""): Condition => ({
  type,
  status: isTrue ? "True" : "False",
  reason,
  message
})

/** A condition keeps its time for as long as it keeps its status. */
export const stamped = (
  conditions: ReadonlyArray<Condition>,
  before: ReadonlyArray<Condition> | undefined,
  observedGeneration: number | undefined,
  now: string
): ReadonlyArray<Condition> =>
  conditions.map((one) => {
    const same = before?.find(({ status, type }) => type === one.type && status === one.status)
    return { ...one, observedGeneration, lastTransitionTime: same?.lastTransitionTime ?? now }
  })
