/**
 * Appends the data files of several partitions to a table as one snapshot, together with their positions.
 *
 * Invariants
 * - The commit requires that the table's current snapshot is still the one whose positions were judged. So it is safe to run this twice, on
 *   two nodes, after a pause of any length, or beside another engine.
 * - A file is deleted only after the catalog has confirmed the expiry of every snapshot that needs it. Files of a failed attempt stay, because
 *   even a refusal can be the answer to a proxy's repeat of a successful request.
 */
import { randomInt, randomUUID } from "node:crypto"
import type { DataFile, DataPart, PartsProposal } from "@effectmq/schemas/rpc/IcebergRpcs"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import * as Effect from "effect/Effect"
import { ancestorsOf, mixedSpecOf, type PartitionSpec, type Snapshot, specOf, type Table } from "./core/Table.js"
import { judgeProposals, type Verdict } from "./core/tablePositions.js"
import {
  isOfEarlierRelease,
  isOwnFile,
  liveFilesIn,
  manifestsToMerge,
  manifestsToRewrite,
  ownPrefixOf,
  snapshotsToExpire
} from "./core/upkeep.js"
import { attempt, Outage, outageOf } from "../../Connector.js"
import {
  addedEntryOf,
  existingEntriesOf,
  type NewSnapshot,
  readManifestList,
  writeManifest,
  writeManifestList
} from "./manifests.js"
import type { Catalog } from "./RestCatalog.js"
import { addMixedSpec, scatteredIn, storeParts } from "./storeParts.js"
import type { Warehouse } from "./Warehouse.js"

export interface TableAccess {
  readonly catalog: Catalog
  readonly warehouse: Warehouse
  /** The catalog deletes the files that no snapshot uses. */
  readonly removesUnusedFiles?: boolean
  /** Reports an error that does not stop the commit. */
  note(error: string): void
}

export const conflictsMax = 5
/** With more snapshots outside of the branch `main`, finding the unused manifests would take too long. */
const otherSnapshotsMax = 50
const requestsAtOnce = { concurrency: 8 }

export const busyTable = new Outage("other writers keep changing the table")

const manifestsOf = ({ warehouse }: TableAccess, snapshot: Snapshot) =>
  Effect.flatMap(warehouse.read(snapshot["manifest-list"]), (bytes) => attempt(() => readManifestList(bytes)))

const summaryOf = (parent: Snapshot | undefined, files: ReadonlyArray<DataFile>): Record<string, string> => {
  const sum = (of: "rows" | "sizeBytes") => files.reduce((total, file) => total + file[of], 0)
  const added = { "data-files": files.length, records: sum("rows"), "files-size": sum("sizeBytes") }
  const summary: Record<string, string> = { operation: "append" }
  for (const [name, count] of Object.entries({ ...added, "delete-files": 0, "position-deletes": 0, "equality-deletes": 0 })) {
    const total = count + (parent === undefined ? 0 : Number(parent.summary?.[`total-${name}`]))
    if (count > 0) summary[`added-${name}`] = String(count)
    if (!Number.isNaN(total)) summary[`total-${name}`] = String(total)
  }
  return summary
}

/** Writes the manifests and the manifest list of a new snapshot, and returns it. */
const writeSnapshot = (access: TableAccess, table: Table, files: ReadonlyArray<DataPart>) =>
  Effect.gen(function* () {
    const { warehouse } = access
    const parent = ancestorsOf(table).at(0)
    const snapshot: NewSnapshot = {
      id: randomInt(1, 2 ** 48),
      sequence: table["last-sequence-number"] + 1,
      parentId: parent?.["snapshot-id"]
    }
    const prefix = ownPrefixOf(table) + randomUUID()
    const store = (spec: PartitionSpec, name: string, entries: Parameters<typeof writeManifest>[4]) =>
      Effect.flatMap(
        attempt(() => writeManifest(table, spec, snapshot, `${prefix}-${spec["spec-id"]}-${name}.avro`, entries)),
        ({ bytes, manifest }) => Effect.as(warehouse.write(manifest.manifest_path, bytes), manifest)
      )

    let manifests = (parent === undefined ? [] : yield* manifestsOf(access, parent)).filter((one) => liveFilesIn(one) > 0)
    const [usualSpec, mixedSpec = usualSpec] = [specOf(table), mixedSpecOf(table)]
    for (const spec of new Set([usualSpec, mixedSpec])) {
      const own = manifests.filter((one) => isOwnFile(table, one.manifest_path) && one.partition_spec_id === spec["spec-id"])
      // Some readers do not find the partition values in the manifests of earlier releases.
      const earlier = own.filter((one) => isOfEarlierRelease(table, one.manifest_path))
      const merged = earlier.length > 0 ? manifestsToRewrite(earlier) : manifestsToMerge(own)
      manifests = manifests.filter((one) => !merged.includes(one))
      const added = files
        .filter(({ isMixed }) => (isMixed === true ? mixedSpec : usualSpec) === spec)
        .map((file) => addedEntryOf(file, snapshot))
      if (added.length > 0) manifests.unshift(yield* store(spec, "added", added))
      if (merged.length === 0) continue
      const sources = yield* Effect.forEach(merged, (one) => warehouse.read(one.manifest_path), requestsAtOnce)
      manifests.push(yield* store(spec, "merged", existingEntriesOf(sources)))
    }
    yield* warehouse.write(`${prefix}-list.avro`, yield* attempt(() => writeManifestList(snapshot, manifests)))
    return {
      "snapshot-id": snapshot.id,
      ...(parent !== undefined && { "parent-snapshot-id": parent["snapshot-id"] }),
      "sequence-number": snapshot.sequence,
      "timestamp-ms": Math.max(Math.floor(agreedNowMs()), parent?.["timestamp-ms"] ?? 0),
      "manifest-list": `${prefix}-list.avro`,
      "schema-id": table["current-schema-id"],
      summary: summaryOf(parent, files)
    }
  })

/** A manifest never returns to a branch. So of the branch `main`, only the oldest snapshot can show that an older manifest is still used. */
const removeExpiredFiles = (access: TableAccess, table: Table, expired: ReadonlyArray<Snapshot>) =>
  Effect.gen(function* () {
    const pathsIn = (snapshots: ReadonlyArray<Snapshot>) =>
      Effect.map(
        Effect.forEach(snapshots, (snapshot) => manifestsOf(access, snapshot), requestsAtOnce),
        (lists) => new Set(lists.flat().map((manifest) => manifest.manifest_path))
      )
    const keptIds = new Set(table.snapshots.map((snapshot) => snapshot["snapshot-id"]))
    const gone = expired.filter((snapshot) => !keptIds.has(snapshot["snapshot-id"]))
    const newer = new Set(ancestorsOf(table).slice(0, -1))
    const others = table.snapshots.filter((snapshot) => !newer.has(snapshot))
    const paths = others.length > otherSnapshotsMax ? new Set<string>() : yield* pathsIn(gone)
    if (paths.size > 0) for (const used of yield* pathsIn(others)) paths.delete(used)
    const unused = [...paths, ...gone.map((snapshot) => snapshot["manifest-list"])]
    yield* access.warehouse.remove(unused.filter((path) => isOwnFile(table, path)))
  }).pipe(Effect.catch(({ message }) => Effect.sync(() => access.note(`files of expired snapshots remain: ${message}`))))

/** Returns a verdict for each proposal. After a failure, the same proposals may be given again. */
export const commitProposals = (
  access: TableAccess,
  proposals: ReadonlyArray<PartsProposal>
): Effect.Effect<ReadonlyArray<Verdict>, Outage> =>
  Effect.gen(function* () {
    /** After a conflict, the same proposals are committed with the same files. */
    let stored: { readonly key: string; readonly files: ReadonlyArray<DataPart> } | undefined
    for (let conflicts = 0; conflicts < conflictsMax; conflicts++) {
      const table = yield* access.catalog.load()
      const { accepted, changed, verdicts } = judgeProposals(table, proposals)
      if (table === undefined || accepted.length === 0) return verdicts
      const parts = accepted.flatMap(({ files }) => files)
      if (conflicts === 0 && mixedSpecOf(table) === undefined && scatteredIn(parts).size > 0) {
        // If the catalog refuses, each period gets its file.
        yield* Effect.ignore(addMixedSpec(access.catalog, table))
        continue
      }
      const key = `${accepted.map((one) => proposals.indexOf(one))} ${mixedSpecOf(table) !== undefined}`
      if (stored?.key !== key) stored = { key, files: yield* storeParts(access.warehouse, parts, table) }
      const snapshot = yield* writeSnapshot(access, table, stored.files)
      const expired = snapshotsToExpire(table, snapshot["timestamp-ms"])
      const committed = yield* access.catalog.commit({
        requirements: [
          { type: "assert-table-uuid", uuid: table["table-uuid"] },
          { type: "assert-ref-snapshot-id", ref: "main", "snapshot-id": snapshot["parent-snapshot-id"] ?? null }
        ],
        updates: [
          { action: "add-snapshot", snapshot },
          {
            ...table.refs["main"],
            action: "set-snapshot-ref",
            "ref-name": "main",
            type: "branch",
            "snapshot-id": snapshot["snapshot-id"]
          },
          { action: "set-properties", updates: changed },
          // Some catalogs accept only one id in an update.
          ...expired.map((one) => ({ action: "remove-snapshots", "snapshot-ids": [one["snapshot-id"]] }))
        ]
      })
      if (committed === undefined) continue
      if (expired.length > 0 && access.removesUnusedFiles !== true) yield* removeExpiredFiles(access, committed, expired)
      return verdicts
    }
    return yield* Effect.fail(busyTable)
  }).pipe(Effect.catchDefect((defect) => Effect.fail(outageOf(defect))))
