/**
 * Shards are stored under the names of their topic and tenant, and a name can be used again after a deletion. So each shard group records which
 * topic or tenant the shards under a name belong to, in the compacted shard `__topics`.
 * `NameOwner` of the schemas describes its records.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { jsonCodec } from "@effectmq/eventsource/tables/StateCodec"
import type { StateTable } from "@effectmq/eventsource/tables/StateTable"
import { groupOf } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { originalClusterId, versionsSkipped } from "@effectmq/metadata/core/cluster/recoveredImage"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { NameOwner } from "@effectmq/schemas/state/NameOwner"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { openGroupTable } from "../engines/openGroupTable.js"

export type { NameOwner }

/** undefined: the name has no owner any more. */
export type OwnerChange = readonly [key: string, owner: NameOwner | undefined]

export const nameOwnersId: ShardId = { tenant: "default", topic: "__topics", partition: 0 }

const codec = jsonCodec(() => NameOwner)

export const isTenantKey = (key: string): boolean => key.endsWith("/")

/** Whether the metadata were restored, at `version` or later, from the cluster in which the record was written. */
export const isRestoredSince = (image: Image, groupId: number, { history }: NameOwner, version: number): boolean =>
  originalClusterId(history.slice(0, history.indexOf("/"))) === originalClusterId(image.cluster?.clusterId ?? "") &&
  version <= Number(/^restored-(\d+)$/.exec(groupOf(image, groupId)?.history ?? "")?.[1])

/**
 * Whether `cluster recover` has continued the record's cluster with metadata that include `version`. A much older version may be among
 * those that an earlier recovery has skipped, so it proves nothing.
 */
export const isRecoveredSince = (image: Image, groupId: number, owner: NameOwner, version: number): boolean =>
  !owner.history.startsWith(`${image.cluster?.clusterId}/`) &&
  isRestoredSince(image, groupId, owner, version) &&
  !isRestoredSince(image, groupId, owner, version + versionsSkipped / 2)

const isSameOwner = (one: NameOwner | undefined, other: NameOwner | undefined): boolean =>
  one?.history === other?.history &&
  one?.topicId === other?.topicId &&
  one?.createdAtMs === other?.createdAtMs &&
  one?.version === other?.version

export class NameOwners {
  private constructor(
    private readonly table: StateTable<NameOwner>,
    readonly byKey: Map<string, NameOwner>
  ) {}

  static open(engine: ShardEngineService, groupId?: number) {
    return Effect.map(
      openGroupTable(engine, nameOwnersId, codec, { groupId, part: "topics", subject: "the table of stored topics" }),
      ({ byKey, table }) => new NameOwners(table, byKey)
    )
  }

  /** For changes whose loss can only keep data that could have been removed. They take effect at once. */
  set(changes: ReadonlyArray<OwnerChange>): void {
    const news = changes.filter(([key, owner]) => !isSameOwner(this.byKey.get(key), owner))
    for (const [key, owner] of news) this.table.set(key, owner)
    this.table.flush()
  }

  /** The changes take effect once they are durable. */
  store(changes: ReadonlyArray<OwnerChange>): Effect.Effect<void, StorageError> {
    if (changes.length === 0) return Effect.void
    return awaitCallback((resume) => {
      let unanswered = changes.length
      let failure: StorageError | undefined
      const done = (error: StorageError | undefined) => {
        failure ??= error
        if (--unanswered === 0) resume(failure === undefined ? Effect.void : Effect.fail(failure))
      }
      for (const [key, owner] of changes) this.table.setWhenDurable(key, owner, done)
      this.table.flush()
    })
  }
}
