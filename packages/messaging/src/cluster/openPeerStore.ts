/**
 * Opens a tenant's `PeerStore` with what the metadata and the options say about its shard group and its records of wills.
 */
import { groupOf } from "@effectmq/metadata/core/placement/Groups"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type { Shard } from "@effectmq/storage/Shard"
import * as Effect from "effect/Effect"
import type { Time } from "@effectmq/runtime/clock/Time"
import { PeerStore } from "./PeerStore.js"

interface Owner {
  readonly tenant: string
  readonly groupId: number
  readonly time: Time
  readonly metadata: MetadataService
}

const newName = (): string => Math.floor(Math.random() * 2 ** 52).toString(36)

const tooManyWills = "further wills get no record, and can arrive twice after a restart: see cluster.willRecordsBytesMax"

export const openPeerStore = (shard: Shard, { groupId, metadata, tenant, time }: Owner, willBytesMax: () => number | undefined) =>
  Effect.flatMap(Effect.context<never>(), (services) => {
    const history = groupOf(metadata.image(), groupId)?.history
    const onFull = () =>
      void Effect.runForkWith(services)(Effect.annotateLogs(Effect.logWarning(tooManyWills), { tenant, groupId }))
    return PeerStore.open(shard, time, newName, history, { bytesMax: willBytesMax, onFull })
  })
