/**
 * Kubernetes objects, as far as the operator reads them, and where the API has each kind.
 */
import { type Json, stableJson } from "@effectmq/schemas/json/StableJson"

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
  CronJob: ["batch/v1", "cronjobs"],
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

export interface Variable {
  readonly name: string
  readonly value?: string
  readonly valueFrom?: {
    readonly secretKeyRef?: { readonly name: string; readonly key: string }
    readonly [source: string]: unknown
  }
}

export interface Container {
  readonly name: string
  readonly args?: ReadonlyArray<string>
  readonly env?: ReadonlyArray<Variable>
  readonly envFrom?: ReadonlyArray<object> | undefined
  readonly volumeMounts?: ReadonlyArray<{ readonly name: string; readonly mountPath: string }>
  readonly [field: string]: unknown
}

interface PodSpec {
  readonly containers?: ReadonlyArray<Container>
  readonly volumes?: ReadonlyArray<{ readonly name: string; readonly [source: string]: unknown }>
  readonly [field: string]: unknown
}

export interface PodOverride {
  readonly metadata?: { readonly labels?: Strings; readonly annotations?: Strings | undefined }
  readonly spec?: PodSpec
}

export interface PodTemplate {
  readonly metadata: NonNullable<PodOverride["metadata"]>
  readonly spec: PodSpec & { readonly containers: ReadonlyArray<Container> }
}

type ReportedConditions = ReadonlyArray<{ readonly type: string; readonly status: string; readonly message?: string }>

export interface Pod extends KubeObject {
  readonly spec?: {
    readonly nodeName?: string
    readonly containers?: ReadonlyArray<Container>
    readonly volumes?: ReadonlyArray<{ readonly name: string; readonly secret?: { readonly secretName: string } }>
  }
  readonly status?: {
    readonly podIP?: string
    readonly conditions?: ReportedConditions
    readonly initContainerStatuses?: ReadonlyArray<{
      readonly name: string
      readonly ready?: boolean
      readonly lastState?: { readonly terminated?: { readonly message?: string } }
    }>
  }
}

export interface CronJob extends KubeObject {
  readonly status?: {
    readonly active?: ReadonlyArray<object>
    readonly lastScheduleTime?: string
    readonly lastSuccessfulTime?: string
  }
}

export interface StatefulSet extends KubeObject {
  readonly status?: { readonly observedGeneration?: number }
}

export interface Claim extends KubeObject {
  readonly spec: { readonly storageClassName?: string; readonly resources: { readonly requests: { readonly storage: string } } }
  readonly status?: { readonly capacity?: { readonly storage?: string }; readonly conditions?: ReportedConditions }
}

export const isRecord = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === "object" && value !== null && !Array.isArray(value)

/** Items of `override` take the place of those with the same `key`; the others are appended. */
export const mergeByKey = (
  base: ReadonlyArray<unknown>,
  override: ReadonlyArray<unknown>,
  key: string,
  combine: (one: unknown, other: unknown) => unknown = (_, other) => other
): ReadonlyArray<unknown> => {
  const keyOf = (item: unknown) => (isRecord(item) ? item[key] : undefined)
  const twinIn = (items: ReadonlyArray<unknown>, item: unknown) => items.find((other) => keyOf(other) === keyOf(item))
  const kept = base.map((item) => (twinIn(override, item) === undefined ? item : combine(item, twinIn(override, item))))
  return [...kept, ...override.filter((item) => twinIn(base, item) === undefined)]
}

/** Kubernetes expands `$(NAME)` in arguments; `$$` is a dollar sign. */
export const literal = (text: string): string => text.replaceAll("$", () => "$$")

export const setFlags = (settings: Readonly<Record<string, unknown>>): ReadonlyArray<string> =>
  Object.entries(settings).flatMap(([key, value]) => ["--set", `${key}=${value}`])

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
