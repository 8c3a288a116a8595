/**
 * What the parts of `Consumers` need of their protocol and of each other.
 */
import type { Ownership } from "@effectmq/cluster/ownership/Ownership"
import type { HeldRules } from "@effectmq/messaging/delayed/HeldRecords"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { AnswerOf, CallOf, ConsumerCall, ConsumerRefused } from "@effectmq/schemas/rpc/ConsumerRpcs"
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import type * as Effect from "effect/Effect"
import type { LogRecord } from "@effectmq/topics/LogRecord"
import type { PartitionWriters } from "@effectmq/topics/PartitionWriters"

export type Calls<Tags extends ConsumerCall = ConsumerCall> = {
  readonly [Tag in Tags]: (call: CallOf<Tag>) => Effect.Effect<AnswerOf<Tag>, ConsumerRefused>
}

export interface GroupPolicy {
  /** No record of a partition is given out while an earlier one is leased. */
  readonly isOrdered: boolean
  readonly deliveryCountMax: number
}

/** The protocol's part. */
export interface ConsumerRules extends HeldRules {
  policyOf(tenant: string, group: string): GroupPolicy
  /** The limit on a tenant's groups with members in one shard group. */
  groupsMax(): number
  /** The limit on a tenant's cursors in one shard group. */
  offsetsMax(): number
  /** The limit on the records of one partition that a group has received and not settled. */
  unacknowledgedMax(): number
  /** Is called whenever that limit, or the memory budget before it, holds back a group. */
  onTooManyUnacknowledged(tenant: string, lacksMemory: boolean): void
  /** Of a text that the protocol has checked. */
  filterOf(text: string): (record: LogRecord) => boolean
  /** Where a group begins that has no position in a partition. */
  firstOffset(partition: AnswerOf<"Read">): number
  /** Stores a record that a group gives up, and only once if it has a source id. */
  deadLetter(topic: Topic, group: string, record: LogRecord, sourceId?: string): Effect.Effect<void, { readonly message: string }>
}

export interface ConsumerPorts extends Calls<"Read"> {
  readonly budget: Budget
  readonly rules: ConsumerRules
  readonly metadata: MetadataService
  readonly writers: PartitionWriters
  /** Absent on a node without a cluster. */
  readonly ownership?: Ownership | undefined
  /** Until the shard group leaves. */
  run(effect: Effect.Effect<unknown>): void
}

/** The rest of a `Read` that only looks at the ends of a partition. */
export const endsOnly = { from: -1, bytesMax: 0, waitMs: 0 }
