/**
 * What the mirrors of a node use of that node.
 */
import type { Controller } from "@effectmq/metadata/Controller"
import type { ConfiguredLimits } from "@effectmq/metadata/core/ConfiguredLimits"
import type { Metadata, MetadataService } from "@effectmq/metadata/Metadata"
import type { Counter } from "@effectmq/metrics/Meters"
import type { Dial } from "@effectmq/network/Dial"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import type { JobReport } from "@effectmq/schemas/metadata/SourceJob"
import type { TenantAccounts } from "@effectmq/security/accounts/TenantAccounts"
import type { RightsPorts } from "@effectmq/security/login/Rights"
import type * as Effect from "effect/Effect"
import type { GroupsService } from "../groups/Groups.js"
import type { KafkaOptions } from "../options/KafkaOptions.js"
import type { TopicMakerService } from "../topics/TopicMaker.js"
import type { TopicsService } from "../topics/Topics.js"

export interface KafkaParts {
  readonly options: Live<KafkaOptions>
  readonly topics: TopicsService
  readonly groups: GroupsService
  readonly maker: TopicMakerService
}

export interface RegistrySource {
  readonly tenant: string
  /** The JSON at a path of the source's registry, or undefined for status 404. */
  get(path: string): Promise<unknown>
  mayWrite(subject: string): boolean
  /** The versions that have been compared with the source's. The same set is given to every round. */
  readonly compared: Set<string>
  /** In a large registry, the subjects that have no new version are not checked for deletions and compatibility levels. */
  readonly isUrgent?: boolean
}

/** Copies the subjects of another schema registry with their ids, and returns what could not be copied. */
export type CopySchemas = (source: RegistrySource) => Effect.Effect<ReadonlyArray<string>, Error, Metadata | Controller>

/** How far the rules and connectors of a tenant have read on this node. Connectors keep sent records for a mirror that `mayCopy` their topic. */
export type JobReports = (tenant: string, mayCopy?: (topic: string) => boolean) => Effect.Effect<ReadonlyArray<JobReport>>

export interface MirrorHost extends KafkaParts {
  readonly metadata: MetadataService
  readonly limits: Live<ConfiguredLimits>
  readonly nodeSettings: Settings
  readonly settings: Live<Settings>
  readonly jobReports: JobReports
  readonly rights: RightsPorts
  readonly accounts: TenantAccounts | undefined
  readonly dial: Dial
  readonly copySchemas: CopySchemas
  readonly copiedBytes: Counter
  /** Rejects with the effect's own error. */
  run<A, E>(effect: Effect.Effect<A, E, Metadata | Controller>): Promise<A>
  log(level: "info" | "warn", message: string, fields: Record<string, unknown>): void
}

export const messageOf = (error: unknown): string => {
  if (!(error instanceof Error)) return String(error)
  if (error instanceof AggregateError) return messageOf(error.errors[0])
  return (error.message || error.name).slice(0, 500)
}
