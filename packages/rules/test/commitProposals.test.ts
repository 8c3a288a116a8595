import type { Proposal } from "@effectmq/schemas/rpc/IcebergRpcs"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { ancestorsOf, type Table } from "../src/connectors/iceberg/core/Table.js"
import { judgeProposals, positionIn } from "../src/connectors/iceberg/core/tablePositions.js"
import { ownPrefixOf, snapshotsToExpire } from "../src/connectors/iceberg/core/upkeep.js"
import { commitProposals } from "../src/connectors/iceberg/commitProposals.js"
import { addedEntryOf, readManifestList, writeManifest, writeManifestList } from "../src/connectors/iceberg/manifests.js"
import { inFolder } from "../src/connectors/iceberg/Warehouse.js"
import { contentOf, MemoryCatalog, memoryWarehouse, newTable } from "./MemoryCatalog.js"

const setUp = () => {
  const [catalog, { files, warehouse }] = [new MemoryCatalog(), memoryWarehouse()]
  const first = newTable({
    location: `${warehouse.root}/t`,
    schema: { "schema-id": 0, fields: [{ id: 1, name: "_timestamp", required: false, type: "timestamptz" }] },
    "partition-spec": { "spec-id": 0, fields: [{ "field-id": 1000, "source-id": 1, name: "h", transform: "hour" }] }
  })
  catalog.table = first
  const access = { catalog, warehouse, note: (error: string) => expect.unreachable(error) }
  const proposal = (path: string, from: number, until: number, rest: Partial<Proposal> = {}): Proposal => ({
    ...{ tableUuid: first["table-uuid"], specId: 0, name: "orders", logId: "7", partition: 0 },
    ...{ expected: from === 0 ? undefined : from, until },
    files: [{ path, period: from, rows: until - from, sizeBytes: 1, columns: [] }],
    ...rest
  })
  const table = () => catalog.table as Table
  const commit = (...proposals: ReadonlyArray<Proposal>) =>
    Effect.runPromise(Effect.catch(commitProposals(access, proposals), Effect.succeed))
  const paths = async () => (await contentOf(warehouse, table())).paths
  return { access, catalog, commit, files, paths, proposal, table, warehouse }
}

it("commits all partitions in one snapshot, and a repeated proposal only once", async () => {
  const { catalog, commit, paths, proposal, table } = setUp()
  const proposals = [proposal("a", 0, 5, { evidence: "1;5;;4:x:1:0" }), proposal("b", 0, 3, { partition: 1 })]
  catalog.failing = "responses"
  expect(await commit(...proposals)).toMatchObject({ message: "the response is lost" })
  expect(await commit(...proposals)).toEqual(["committed", "committed"])
  expect([await paths(), table().snapshots.length]).toEqual([["a", "b"], 1])
  expect(proposals.map((one) => positionIn(table().properties, one))).toEqual([
    { logId: "7", until: 5, evidence: "1;5;;4:x:1:0" },
    { logId: "7", until: 3, evidence: undefined }
  ])
  expect(table().snapshots[0].summary).toMatchObject({ operation: "append", "added-records": "8", "total-data-files": "2" })
})

it("a committer that was paused before its commit adds only what its successor has not", async () => {
  const { access, catalog, commit, paths, proposal } = setUp()
  catalog.beforeCommit = commitProposals(access, [proposal("successor", 0, 9)])
  expect(await commit(proposal("paused", 0, 5), proposal("other", 0, 5, { partition: 1 }))).toEqual(["outdated", "committed"])
  expect(await paths()).toEqual(["other", "successor"])
})

it("refuses files that were written for another table, partitioning or position", async () => {
  const { commit, paths, proposal } = setUp()
  const outdated = [proposal("a", 0, 5, { tableUuid: "dropped" }), proposal("b", 0, 5, { specId: 1 }), proposal("c", 2, 5)]
  expect(await commit(...outdated)).toEqual(["outdated", "outdated", "outdated"])
  expect(await paths()).toEqual([])
})

it("keeps the positions of a bounded number of histories", () => {
  const { proposal, table } = setUp()
  const proposals = Array.from({ length: 200 }, (_, at) => proposal("a", 0, 1 + at, { logId: String(at), evidence: "e" }))
  const { changed } = judgeProposals(table(), proposals)
  const found = [71, 72, 183, 184].map((at) => positionIn(changed, proposals[at]))
  expect(found).toMatchObject([undefined, { until: 73 }, { until: 184, evidence: undefined }, { until: 185, evidence: "e" }])
  expect(() => positionIn({ "effectmq.position.orders.0": "five" }, proposals[0])).toThrow()
})

const commits = process.env.EFFECTMQ_TEST_FULL === "1" ? 10_000 : 700

it(`${commits} commits never leave more than 100 manifests, and delete only the files that no snapshot needs`, async () => {
  const { catalog, commit, files, proposal, table, warehouse } = setUp()
  const listOf = (snapshot: Table["snapshots"][number]) => readManifestList(files.get(snapshot["manifest-list"]) as Buffer)
  let manifestsMax = 0
  for (let at = 0; at < commits; at++) {
    await commit(proposal(String(at), at, at + 1))
    if (at === 99) catalog.table = { ...table(), refs: { ...table().refs, tag: table().refs["main"] } }
    if (at % 7 === 0) manifestsMax = Math.max(manifestsMax, (await listOf(table().snapshots.at(-1) as never)).length)
  }
  const { entries, manifests } = await contentOf(warehouse, table())
  expect(Math.max(manifestsMax, manifests.length)).toBeLessThanOrEqual(100)
  expect(new Set(entries.map(({ data_file }) => data_file.file_path)).size).toBe(commits)
  expect(entries.filter(({ data_file, sequence_number }) => sequence_number === Number(data_file.file_path) + 1)).toHaveLength(
    commits
  )
  expect(
    entries.filter(({ snapshot_id, status }) => status === 1 && snapshot_id === table().refs["main"]["snapshot-id"])
  ).toHaveLength(1)

  const { snapshots } = table()
  expect(snapshots.length).toBeGreaterThan(500)
  expect(snapshots.length).toBeLessThan(530)
  expect((await contentOf(warehouse, table(), snapshots[0])).entries).toHaveLength(100)
  const lists = await Promise.all(snapshots.map(listOf))
  const needed = [...snapshots.map((one) => one["manifest-list"]), ...lists.flat().map((one) => one.manifest_path)]
  expect([...files.keys()].sort()).toEqual([...new Set(needed)].sort())
}, 300_000)

it("the table's own settings keep more snapshots", () => {
  const snapshots = Array.from({ length: 600 }, (_, at) => ({
    "snapshot-id": at,
    "parent-snapshot-id": at - 1,
    "timestamp-ms": at,
    "manifest-list": ""
  }))
  const table = { ...setUp().table(), snapshots, refs: { main: { "snapshot-id": 599 } } }
  const expired = (properties: Table["properties"]) => snapshotsToExpire({ ...table, properties }, 600).length
  expect(ancestorsOf(table)).toHaveLength(600)
  expect(expired({})).toBe(100)
  expect(expired({ "history.expire.min-snapshots-to-keep": "570" })).toBe(30)
  expect(expired({ "history.expire.max-snapshot-age-ms": "560" })).toBe(40)
  expect(expired({ "gc.enabled": "false" })).toBe(0)

  const withRefs = (refs: Table["refs"]) => snapshotsToExpire({ ...table, refs: { ...table.refs, ...refs } }, 600).length
  expect(withRefs({ main: { "snapshot-id": 599, "min-snapshots-to-keep": 570 } })).toBe(30)
  expect(withRefs({ main: { "snapshot-id": 599, "max-snapshot-age-ms": 2n ** 63n - 1n } })).toBe(0)
  const audit = { "snapshot-id": 49, type: "branch" }
  expect(withRefs({ audit })).toBe(50)
  expect(withRefs({ audit: { ...audit, "max-snapshot-age-ms": 1, "min-snapshots-to-keep": 10 } })).toBe(90)
  const detached = snapshots.toSpliced(50, 50).map((one) => ({ ...one, "manifest-list": ownPrefixOf(table) }))
  expect(
    [600, 6 * 86_400_000].map(
      (nowMs) => snapshotsToExpire({ ...table, snapshots: detached, refs: { ...table.refs, audit } }, nowMs).length
    )
  ).toEqual([0, 49])
})

it("rewrites the manifests of earlier releases, under names that those releases do not merge", async () => {
  const { commit, files, proposal, table, warehouse } = setUp()
  const first = proposal("a", 0, 5)
  await commit(first)
  const [[spec], snapshot] = [table()["partition-specs"], { id: 1, sequence: 1, parentId: undefined }]
  const earlierSpec = { ...spec, fields: [{ ...spec.fields[0], name: "period" }] }
  const path = `${table().location}/metadata/effectmq-1-added.avro`
  const { bytes, manifest } = await writeManifest(table(), earlierSpec, snapshot, path, [addedEntryOf(first.files[0], snapshot)])
  files.set(path, bytes).set(table().snapshots[0]["manifest-list"], await writeManifestList(snapshot, [manifest]))
  await commit(proposal("b", 5, 6))
  const { entries, manifests } = await contentOf(warehouse, table())
  expect(entries.map(({ data_file }) => data_file.partition)).toEqual([{ h: 5 }, { h: 0 }])
  expect(manifests.filter(({ manifest_path }) => manifest_path.includes("/effectmq-"))).toEqual([])
})

it.each(["file:///lake-of-another/t/a", "file:///lake/../t/a", "s3://lake/t/a"])(
  "does not read %s for the target /lake",
  async (uri) => {
    const read = inFolder("/lake").read(uri)
    expect((await Effect.runPromise(Effect.scoped(Effect.flip(read)))).message).toMatch(/not below the target|cannot be used/)
  }
)
