/**
 * Chooses the manifests that a commit merges and the snapshots that it expires, so that a table stays cheap to open.
 */
import { ancestorsOf, type Snapshot, type Table } from "./Table.js"

export interface ManifestSize {
  readonly manifest_length: number
  readonly added_files_count: number
  readonly existing_files_count: number
}

const mergedTogether = 8
/** A manifest of this size is not merged again. */
const fullBytes = 4 * 1024 * 1024

const snapshotsKept = 500
const expiredTogether = { least: 20, most: 100 }

export const liveFilesIn = (manifest: ManifestSize): number => manifest.added_files_count + manifest.existing_files_count

/**
 * Manifests are merged in tiers, by the logarithm of their number of files. So an entry is rewritten once for each tier, and a tier has about
 * eight manifests at most. Returns the manifests of the lowest tier that is full, or none.
 */
export const manifestsToMerge = <A extends ManifestSize>(manifests: ReadonlyArray<A>): ReadonlyArray<A> => {
  const tiers: Array<Array<A> | undefined> = []
  for (const manifest of manifests.filter((one) => one.manifest_length < fullBytes)) {
    const tier = Math.floor(Math.log2(liveFilesIn(manifest)) / Math.log2(mergedTogether))
    tiers[tier] = [...(tiers[tier] ?? []), manifest]
  }
  return tiers.find((tier) => tier !== undefined && tier.length >= mergedTogether)?.slice(-mergedTogether) ?? []
}

/** The oldest snapshots of the branch `main`, except those of tags and branches. The table's own settings can only keep more of them. */
export const snapshotsToExpire = (table: Table, nowMs: number): ReadonlyArray<Snapshot> => {
  const { properties, refs } = table
  if (properties["gc.enabled"]?.toLowerCase() === "false") return []
  const kept = Math.max(snapshotsKept, Number(properties["history.expire.min-snapshots-to-keep"]) || 0)
  const ageMs = Number(properties["history.expire.max-snapshot-age-ms"]) || Number.NEGATIVE_INFINITY
  const named = new Set(Object.values(refs).map((ref) => ref["snapshot-id"]))
  const due = ancestorsOf(table)
    .slice(kept)
    .filter((snapshot) => !named.has(snapshot["snapshot-id"]) && nowMs - snapshot["timestamp-ms"] > ageMs)
  return due.length < expiredTogether.least ? [] : due.slice(-expiredTogether.most)
}
