/**
 * The custom resources. The API server has validated them and filled in the defaults, by the definitions in `chart/crds`.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { AdminRole } from "@effectmq/schemas/metadata/User"
import type { Condition, Container, KubeObject, PodOverride, Strings, Variable } from "./Objects.js"

export const poolNames = ["nodes", "meta", "journals", "brokers"] as const
export type PoolName = (typeof poolNames)[number]

export const rolesByPool: Readonly<Record<PoolName, ReadonlyArray<"meta" | "journal" | "broker">>> = {
  nodes: ["meta", "journal", "broker"],
  meta: ["meta"],
  journals: ["journal"],
  brokers: ["broker"]
}

export const votes = (pool: PoolName): boolean => rolesByPool[pool].includes("meta")
export const stores = (pool: PoolName): boolean => rolesByPool[pool].includes("journal")
export const serves = (pool: PoolName): boolean => rolesByPool[pool].includes("broker")
export const hasVolume = (pool: PoolName): boolean => pool !== "brokers"

export interface Pool {
  readonly replicas: number
  readonly storage?: { readonly size: string; readonly className?: string }
  readonly resources?: object
  readonly nodeSelector?: Strings
  readonly tolerations?: ReadonlyArray<object>
  readonly podTemplate?: PodOverride
}

export const brokerContainer = "effectmq"

export const brokerContainerOf = (override: PodOverride | undefined): Container | undefined =>
  override?.spec?.containers?.find(({ name }) => name === brokerContainer)

export interface Bucket {
  readonly url: string
  readonly endpoint: string
  readonly region?: string
  readonly pathStyle?: boolean
  /** Without it, the pod's own identity is used, such as the role of its service account. */
  readonly credentialsSecret?: string
  readonly caSecret?: string
}

export interface BackupSpec extends Bucket {
  readonly schedule: string
  readonly timeZone?: string
  readonly keep: number
  readonly suspend?: boolean
  readonly podTemplate?: PodOverride
}

export interface RestoreSpec extends Bucket {
  readonly nodeIds?: ReadonlyArray<number>
}

export type DeletionPolicy = "Retain" | "Delete"

export interface ClusterSpec extends Partial<Readonly<Record<PoolName, Pool>>> {
  readonly image: string
  readonly imagePullSecrets?: ReadonlyArray<object>
  readonly replicationFactor: number
  readonly zones?: ReadonlyArray<string>
  readonly config?: Readonly<Record<string, unknown>>
  readonly env?: ReadonlyArray<Variable>
  readonly podAnnotations?: Strings
  readonly podTemplate?: PodOverride
  readonly ipFamilies?: ReadonlyArray<"IPv4" | "IPv6">
  readonly backup?: BackupSpec
  readonly restore?: RestoreSpec
  readonly tls?: { readonly clientsSecret?: string; readonly nodesSecret?: string }
  readonly service?: { readonly type?: string; readonly annotations?: Strings }
  readonly externalKafka?: {
    readonly type: "NodePort" | "LoadBalancer"
    readonly host?: string
    readonly firstNodePort: number
    readonly annotations?: Strings
  }
  readonly deletionPolicy: DeletionPolicy
}

export interface Resource extends KubeObject {
  readonly status?: {
    readonly conditions?: ReadonlyArray<Condition>
    /** Of a user: the version of the Secret whose password the broker has. */
    readonly passwordVersion?: string
  }
}

export interface ClusterResource extends Resource {
  readonly spec: ClusterSpec
  /** Not part of the resource: what the operator has found out, and needs to build the cluster's objects. */
  readonly context?: {
    /** The primary address family of the Kubernetes cluster is IPv6. */
    readonly isIpv6?: boolean
    /** See `AdminTokens`. */
    readonly tokenKey?: string | undefined
  }
}

/** A topic or a user. */
export interface Declaration extends Resource {
  readonly spec: {
    readonly cluster: string
    readonly tenant: string
    readonly name?: string
    readonly deletionPolicy: DeletionPolicy
  }
}

export interface TopicResource extends Declaration {
  readonly spec: Declaration["spec"] & {
    readonly partitions?: number
    readonly replicas?: number
    readonly engine?: string
    readonly retentionMs?: number
    readonly retentionBytes?: number
    readonly cleanup?: Topic["cleanup"]
    readonly durability?: Topic["durability"]
    readonly mqttFilter?: string
    readonly settings?: Strings
  }
}

export interface UserResource extends Declaration {
  readonly spec: Declaration["spec"] & {
    readonly passwordSecret?: { readonly name: string; readonly key: string }
    readonly superuser: boolean
    readonly role?: AdminRole
  }
}
