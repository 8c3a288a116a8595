/**
 * Removes what the clients of a tenant left in a shard group, if the tenant was deleted while the group was not served. The other
 * groups may have retired the tenant, and would then accept its old messages as new ones. `TenantRemoval` in admin clears a group that is served.
 */
import { historyOf, includesHistory } from "@effectmq/metadata/core/cluster/histories"
import { type Image, nameKey } from "@effectmq/metadata/core/image/Image"
import { offsetsTopic, sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import { isDeletedTenant } from "@effectmq/metadata/views/TenantRetirement"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { logTopic, spaceStateTopics, transactionsTopic } from "@effectmq/schemas/ReservedTopics"
import type { ShardId } from "@effectmq/schemas/ShardId"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import type { ShardEnginesService } from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import { isRecoveredSince, isTenantKey, type NameOwners, type OwnerChange } from "./NameOwners.js"

/** MQTT sessions, and the messages and positions of the tenant's space. */
const clientTopics = ["__sessions", logTopic, ...spaceStateTopics]
/** Kafka's groups and transactional ids. */
const coordinatorTopics = [offsetsTopic, transactionsTopic]

/**
 * A record is also out of date if its write failed while the new tenant was served. The log then has records that are newer than that tenant,
 * and it is kept, as is a log that cannot be read. The default tenant cannot be deleted: it is new only if the metadata were made anew.
 */
const predatesTenant = (image: Image, engine: ShardEngineService, id: ShardId) =>
  Effect.gen(function* () {
    if (id.tenant === defaultTenant) return false
    const shard = yield* engine.open(id, { durability: "fsync", cleanup: "compact" })
    return (yield* shard.offsetForTimestamp(image.tenantsById.get(id.tenant)?.createdAtMs ?? 0)) >= shard.endOffset()
  }).pipe(Effect.orElseSucceed(() => false))

/** The records that differ from the metadata, for these tenants or for all. */
export const tenantChanges = (
  image: Image,
  groupId: number,
  { byKey }: NameOwners,
  tenants: Iterable<string> = [
    ...image.tenantsById.keys(),
    ...[...byKey.keys()].filter(isTenantKey).map((key) => key.slice(0, -1))
  ]
): ReadonlyArray<OwnerChange> => {
  const history = historyOf(image, groupId)
  return [...new Set(tenants)].flatMap((name) => {
    const key = nameKey(name, "")
    const [known, createdAtMs] = [byKey.get(key), image.tenantsById.get(name)?.createdAtMs]
    // A single node cannot miss a deletion.
    if (createdAtMs === undefined || !sharesPartitions(image)) return known === undefined ? [] : [[key, undefined] as OwnerChange]
    if (known?.history === history && (known.createdAtMs === createdAtMs || (known.version ?? 0) > image.version)) return []
    return [[key, { history, createdAtMs, version: image.version }]]
  })
}

/** To be run before any shard of a tenant is opened. */
export const removeReplacedTenants = (image: Image, groupId: number, owners: NameOwners, engines: ShardEnginesService) =>
  Effect.gen(function* () {
    const replaced = tenantChanges(image, groupId, owners).filter(([key, now]) => {
      const known = owners.byKey.get(key)
      if (known === undefined || known.createdAtMs === now?.createdAtMs) return false
      if (now === undefined && !isDeletedTenant(image, key.slice(0, -1))) return false
      const { history, version = Number.POSITIVE_INFINITY } = known
      // Metadata that are older than the record may lack the tenant because it is new.
      if (history === historyOf(image, groupId)) return now !== undefined || version <= image.version
      return includesHistory(image, history, version) || isRecoveredSince(image, groupId, known, version)
    })
    if (replaced.length === 0) return
    const tenants = new Set(replaced.map(([key]) => key.slice(0, -1)))
    for (const engine of engines.all.filter(({ isShared }) => isShared !== true)) {
      const ids = (yield* engine.list).filter(({ tenant }) => tenants.has(tenant))
      // The log goes last, because other shards refer to its offsets.
      for (const id of ids.sort((left, right) => Number(left.topic === logTopic) - Number(right.topic === logTopic))) {
        const isOld = coordinatorTopics.includes(id.topic)
          ? yield* predatesTenant(image, engine, id)
          : clientTopics.includes(id.topic)
        if (isOld) yield* engine.remove(id)
      }
    }
    // The record of a deleted tenant is left to the sweep, so that a full disk does not fail the activation.
    yield* owners.store(replaced.filter(([, now]) => now !== undefined))
    yield* Effect.annotateLogs(Effect.logInfo("removed the sessions, messages and groups of deleted tenants"), {
      tenants: [...tenants]
    })
  })
