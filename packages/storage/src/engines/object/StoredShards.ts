/**
 * Lists the shards of an object store, replaces the manifest of one, and deletes one.
 */
import type { ShardId } from "@effectmq/schemas/ShardId"
import { keyProblem, type ObjectInfo } from "../../ObjectStore.js"
import { isSameOwner, type Manifest, type Owner, readManifest, type StoredManifest, writeManifest } from "./Manifest.js"
import { manifestFolder, manifestKey, segmentsKey, shardOfManifest } from "../../objects/ObjectNames.js"
import type { ObjectShard } from "./ObjectShard.js"
import { hasReason, type StoreCalls } from "../../objectStores/StoreCalls.js"

export const visitObjects = async (calls: StoreCalls, prefix: string, visit: (object: ObjectInfo) => void): Promise<void> => {
  for (let after: string | undefined; ;) {
    const page = await calls.run(calls.store.list(prefix, { after }))
    for (const object of page.objects) visit(object)
    if (page.next === undefined) return
    after = page.next
  }
}

export const listShards = async (calls: StoreCalls): Promise<ReadonlyArray<ShardId>> => {
  const ids: Array<ShardId> = []
  await visitObjects(calls, manifestFolder, ({ key }) => {
    const id = shardOfManifest(key)
    if (id !== undefined) ids.push(id)
  })
  return ids
}

const isOwn = ({ manifest, triedOwners }: ObjectShard, owner: Owner): boolean =>
  [manifest, ...triedOwners].some((own) => isSameOwner(own, owner))

/** Returns false if `next` gives no manifest. Also returns false, and fences the shard, if another owner has replaced the manifest. */
export const storeManifest = async (
  calls: StoreCalls,
  shard: ObjectShard,
  next: () => Manifest | undefined
): Promise<boolean> => {
  for (;;) {
    const manifest = shard.removed || shard.fault !== undefined ? undefined : next()
    if (manifest === undefined) return false
    if (!isOwn(shard, manifest)) shard.triedOwners = [...shard.triedOwners, { log: manifest.log, claim: manifest.claim }]
    let found: StoredManifest | undefined
    try {
      const version = await writeManifest(calls, shard.id, manifest, { version: shard.version })
      found = { manifest, version }
    } catch (error) {
      if (!hasReason(error, "conflict")) throw error
      found = await readManifest(calls, shard.id)
    }
    // Another manifest of this owner is one whose answer was lost.
    if (found === undefined || !isOwn(shard, found.manifest)) {
      shard.fence()
      return false
    }
    shard.version = found.version
    if (found.manifest.revision !== manifest.revision || !isSameOwner(found.manifest, manifest)) continue
    shard.manifest = manifest
    shard.triedOwners = []
    return true
  }
}

/** Deletes the manifest of a shard, and then its segments. */
export const deleteShard = async (calls: StoreCalls, id: ShardId): Promise<void> => {
  if (keyProblem(manifestKey(id)) !== undefined) return
  await calls.run(calls.store.deleteMany([manifestKey(id)]))
  for (;;) {
    const { objects, next } = await calls.run(calls.store.list(segmentsKey(id)))
    await calls.run(calls.store.deleteMany(objects.map(({ key }) => key)))
    if (next === undefined) return
  }
}
