/**
 * The manifest of a shard: who owns it, and where its batches are.
 *
 * Invariants
 * - It is only ever replaced under the condition that it is the one its writer knows. So of two owners one loses, and learns it.
 * - All batches before `endOffset` that are still kept are in `runs`. What came later is in the log that it names, under its claim.
 * - No two manifests of a shard have the same bytes: each has another revision, log or claim.
 */
import type { ShardId } from "@effectmq/schemas/ShardId"
import type { PartitionForks } from "@effectmq/schemas/state/PartitionForks"
import type { ObjectVersion, PutCondition } from "../../ObjectStore.js"
import { decodeWhole, encodeChecked } from "../../disk/CheckedJson.js"
import type { ClaimState } from "./LogRecovery.js"
import { manifestKey } from "../../objects/ObjectNames.js"
import { rowOf, type Run, type RunRow, runOf } from "../../objects/Run.js"
import { hasReason, type StoreCalls } from "../../objectStores/StoreCalls.js"

export interface Manifest {
  /** Grows with every owner. */
  readonly epoch: number
  /** The owner's log. */
  readonly log: string
  /** The number under which that log has entries of this shard: it is never given twice. */
  readonly claim: number
  /** The owner's node, where several share the store. */
  readonly nodeId?: number | undefined
  readonly revision: number
  readonly startOffset: number
  readonly endOffset: number
  /** What lies before was left by a compaction. */
  readonly cleanEnd: number
  /** Absent: no batch is encrypted. Else each has a key of this generation or a newer one; 0 if some may be plain. */
  readonly keyGeneration?: number | undefined
  /** The content of the shard's `SnapshotSlot` in base64. */
  readonly snapshot?: string | undefined
  /** The content of the shard's `ForkSlot`. */
  readonly history?: PartitionForks | undefined
  readonly runs: ReadonlyArray<Run>
}

export type Owner = Pick<Manifest, "log" | "claim" | "nodeId">

export const firstManifest = (owner: Owner): Manifest => ({
  epoch: 1,
  revision: 1,
  startOffset: 0,
  endOffset: 0,
  cleanEnd: 0,
  runs: [],
  ...owner
})

/** The first manifest of a new owner: the earlier manifest, and what the earlier owner's log holds beyond it. */
export const inheritedManifest = (before: Manifest, owner: Owner, state: ClaimState | undefined): Manifest => {
  const startOffset = Math.max(before.startOffset, state?.startOffset ?? 0)
  const newer = state?.runs.filter(({ firstOffset }) => firstOffset >= before.endOffset) ?? []
  return {
    ...before,
    ...owner,
    epoch: before.epoch + 1,
    revision: before.revision + 1,
    startOffset,
    // Where all was trimmed, no run is left to tell the end.
    endOffset: Math.max(startOffset, newer[newer.length - 1]?.endOffset ?? before.endOffset),
    runs: [...before.runs, ...newer].filter(({ endOffset }) => endOffset > startOffset)
  }
}

/** For a new owner, who encrypts with a key of this generation. */
export const withKeyGeneration = (manifest: Manifest, generation: number | undefined): Manifest =>
  generation === undefined
    ? manifest
    : { ...manifest, keyGeneration: Math.min(generation, manifest.endOffset === 0 ? generation : (manifest.keyGeneration ?? 0)) }

interface ManifestJson extends Omit<Manifest, "runs"> {
  readonly runs: ReadonlyArray<RunRow>
}

export interface StoredManifest {
  readonly manifest: Manifest
  readonly version: ObjectVersion
}

export const readManifest = async (calls: StoreCalls, id: ShardId): Promise<StoredManifest | undefined> => {
  const key = manifestKey(id)
  try {
    const { bytes, version } = await calls.run(calls.store.get(key))
    const json = decodeWhole<ManifestJson>("manifest", key, bytes)
    return { manifest: { ...json, runs: json.runs.map(runOf) }, version }
  } catch (error) {
    if (hasReason(error, "absent")) return undefined
    throw error
  }
}

export const writeManifest = (
  calls: StoreCalls,
  id: ShardId,
  manifest: Manifest,
  condition: PutCondition
): Promise<ObjectVersion> => {
  const json: ManifestJson = { ...manifest, runs: manifest.runs.map(rowOf) }
  return calls.run(calls.store.put(manifestKey(id), encodeChecked("manifest", json), condition))
}

/** Whether both are of one owner and one opening of the shard. */
export const isSameOwner = (one: Owner, other: Owner): boolean => one.log === other.log && one.claim === other.claim
