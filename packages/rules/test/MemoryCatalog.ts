/**
 * An Iceberg catalog with one table, and a warehouse, both in memory. test/peers/iceberg has the real ones.
 */
import { randomUUID } from "node:crypto"
import * as Effect from "effect/Effect"
import { ancestorsOf, type Table, type TableChange } from "../src/connectors/iceberg/core/Table.js"
import { Outage } from "../src/Connector.js"
import { readAvro } from "../src/connectors/iceberg/avroFile.js"
import { type ManifestEntry, readManifestList } from "../src/connectors/iceberg/manifests.js"
import type { Catalog } from "../src/connectors/iceberg/RestCatalog.js"
import type { Warehouse } from "../src/connectors/iceberg/Warehouse.js"

type Definition = Pick<Table, "location"> & {
  readonly schema: Table["schemas"][number]
  readonly "partition-spec": Table["partition-specs"][number]
}

type Update =
  | { readonly action: "add-schema"; readonly schema: Definition["schema"]; readonly "last-column-id": number }
  | { readonly action: "add-spec"; readonly spec: Definition["partition-spec"] }
  | { readonly action: "set-current-schema" }
  | { readonly action: "set-properties"; readonly updates: Table["properties"] }
  | { readonly action: "add-snapshot"; readonly snapshot: Table["snapshots"][number] }
  | { readonly action: "set-snapshot-ref"; readonly "snapshot-id": number }
  | { readonly action: "remove-snapshots"; readonly "snapshot-ids": ReadonlyArray<unknown> }

export const newTable = ({ location, "partition-spec": spec, schema }: Definition): Table => ({
  "table-uuid": randomUUID(),
  location,
  "last-sequence-number": 0,
  "last-column-id": Math.max(0, ...Array.from(JSON.stringify(schema).matchAll(/id":(\d+)/g), ([, id]) => Number(id))),
  "current-schema-id": 0,
  schemas: [schema],
  "default-spec-id": 0,
  "partition-specs": [spec],
  properties: {},
  snapshots: [],
  refs: {}
})

const updated = (table: Table, update: Update): Table => {
  switch (update.action) {
    case "add-schema":
      return { ...table, schemas: [...table.schemas, update.schema], "last-column-id": update["last-column-id"] }
    case "add-spec":
      return { ...table, "partition-specs": [...table["partition-specs"], update.spec] }
    case "set-current-schema":
      return { ...table, "current-schema-id": table.schemas.length - 1 }
    case "set-properties":
      return { ...table, properties: { ...table.properties, ...update.updates } }
    case "add-snapshot":
      return {
        ...table,
        snapshots: [...table.snapshots, update.snapshot],
        "last-sequence-number": table["last-sequence-number"] + 1
      }
    case "set-snapshot-ref":
      return { ...table, refs: { ...table.refs, main: { "snapshot-id": update["snapshot-id"] } } }
    case "remove-snapshots":
      return { ...table, snapshots: table.snapshots.filter((one) => !update["snapshot-ids"].includes(one["snapshot-id"])) }
  }
}

/** Returns undefined if a requirement does not hold. */
export const changed = (table: Table, { requirements, updates }: TableChange): Table | undefined => {
  const actual: Readonly<Record<string, unknown>> = {
    uuid: table["table-uuid"],
    "snapshot-id": table.refs["main"]?.["snapshot-id"] ?? null,
    "current-schema-id": table["current-schema-id"],
    "last-assigned-field-id": table["last-column-id"]
  }
  const holds = requirements
    .flatMap((one) => Object.entries(one))
    .every(([name, value]) => !(name in actual) || actual[name] === value)
  return holds ? (updates as ReadonlyArray<Update>).reduce(updated, table) : undefined
}

export class MemoryCatalog implements Catalog {
  table: Table | undefined
  requests = 0
  /** The requests that fail from now on. */
  failing: "all" | "commits" | "responses" | undefined
  /** Runs once, between the arrival of the next commit and its check. */
  beforeCommit: Effect.Effect<unknown, Outage> | undefined

  load() {
    return this.request(() => this.table, ["all"])
  }

  grants() {
    return this.request(() => [], ["all"])
  }

  create(definition: object) {
    return this.request(() => void (this.table ??= newTable(definition as Definition)), ["all"])
  }

  commit(change: TableChange) {
    return Effect.gen({ self: this }, function* () {
      const { beforeCommit = Effect.void } = this
      this.beforeCommit = undefined
      yield* beforeCommit
      const table = yield* this.request(() => this.table && changed(this.table, change), ["all", "commits"])
      this.table = table ?? this.table
      return this.failing === "responses" ? yield* Effect.fail(new Outage("the response is lost")) : table
    })
  }

  private request<A>(answer: () => A, failsWith: ReadonlyArray<unknown>): Effect.Effect<A, Outage> {
    return Effect.suspend(() => {
      this.requests++
      return failsWith.includes(this.failing) ? Effect.fail(new Outage("the catalog is down")) : Effect.succeed(answer())
    })
  }
}

export const memoryWarehouse = () => {
  const files = new Map<string, Buffer>()
  const warehouse: Warehouse = {
    root: "memory://lake",
    write: (uri, bytes) => Effect.sync(() => files.set(uri, bytes)),
    read: (uri) => Effect.mapError(Effect.fromNullishOr(files.get(uri)), () => new Outage(`${uri} is missing`)),
    remove: (uris) => Effect.sync(() => uris.map((uri) => files.delete(uri)))
  }
  return { files, warehouse }
}

/** The manifests and the entries of a snapshot, by default the current one. */
export const contentOf = async (warehouse: Warehouse, table: Table | undefined, snapshot = table && ancestorsOf(table).at(0)) => {
  const read = (uri: string) => Effect.runPromise(warehouse.read(uri))
  const manifests = snapshot === undefined ? [] : await readManifestList(await read(snapshot["manifest-list"]))
  const entries: Array<ManifestEntry> = []
  for (const { manifest_path } of manifests) {
    for await (const entry of readAvro<ManifestEntry>(await read(manifest_path)).records) entries.push(entry)
  }
  return { manifests, entries, paths: entries.map(({ data_file }) => data_file.file_path).sort() }
}
