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
/** Iceberg's default, for branches other than `main`. */
const branchAgeMs = 5 * 86_400_000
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

/**
 * The connector merges and deletes only its own metadata files, which begin with this and then with `-` or `2-`. Releases before 0.9.0 wrote
 * the first form. They would merge the manifests of the second form wrongly, and leave them alone because of the name.
 */
const stemOf = ({ location }: Table): string => `${location.replace(/\/$/, "")}/metadata/effectmq`

export const ownPrefixOf = (table: Table): string => `${stemOf(table)}2-`
export const isOfEarlierRelease = (table: Table, path: string): boolean => path.startsWith(`${stemOf(table)}-`)
export const isOwnFile = (table: Table, path: string): boolean =>
  path.startsWith(ownPrefixOf(table)) || isOfEarlierRelease(table, path)

/** The first manifests that fit into one. */
export const manifestsToRewrite = <A extends ManifestSize>(manifests: ReadonlyArray<A>): ReadonlyArray<A> => {
  let bytes = 0
  return manifests.slice(0, mergedTogether).filter((one, at) => (bytes += one.manifest_length) <= fullBytes || at === 0)
}

/** Returns the oldest snapshots that no tag or branch retains. For `main`, the table's settings can only keep more than the default. */
export const snapshotsToExpire = (table: Table, nowMs: number): ReadonlyArray<Snapshot> => {
  const { properties, refs } = table
  if (properties["gc.enabled"]?.toLowerCase() === "false" || table.snapshots.length <= snapshotsKept) return []
  const limitOf = (name: "min-snapshots-to-keep" | "max-snapshot-age-ms", branch?: string) =>
    Number((branch === undefined ? undefined : refs[branch][name]) ?? properties[`history.expire.${name}`])
  const isYoung = (snapshot: Snapshot, ageMs: number) => nowMs - snapshot["timestamp-ms"] <= ageMs
  const retained = new Set(Object.values(refs).map((ref) => ref["snapshot-id"]))
  for (const branch of Object.keys(refs).filter((name) => name === "main" || refs[name].type === "branch")) {
    const [leastCount, usualAgeMs] = branch === "main" ? [snapshotsKept, Number.NEGATIVE_INFINITY] : [1, branchAgeMs]
    const count = Math.max(leastCount, limitOf("min-snapshots-to-keep", branch) || 0)
    const ageMs = limitOf("max-snapshot-age-ms", branch) || usualAgeMs
    for (const [at, one] of ancestorsOf(table, branch).entries())
      if (at < count || isYoung(one, ageMs)) retained.add(one["snapshot-id"])
  }
  const main = ancestorsOf(table)
  const startMs = main.reduce((least, one) => Math.min(least, one["timestamp-ms"]), nowMs)
  // A branch or tag has kept these while their successors expired, so they are no ancestors of `main` any more.
  const detached = table.snapshots.filter(
    (one) =>
      one["timestamp-ms"] < startMs &&
      isOwnFile(table, one["manifest-list"]) &&
      !isYoung(one, limitOf("max-snapshot-age-ms") || branchAgeMs)
  )
  const due = [...main, ...detached.reverse()].filter((snapshot) => !retained.has(snapshot["snapshot-id"]))
  return due.length < expiredTogether.least ? [] : due.slice(-expiredTogether.most)
}
