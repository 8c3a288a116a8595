/**
 * Stores the small files that partitions have handed to the committer, as one file for each period.
 */
import { randomUUID } from "node:crypto"
import { joinIceberg } from "@effectmq/export/FileEncoder"
import type { DataPart } from "@effectmq/schemas/rpc/IcebergRpcs"
import { MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import { scatteredPeriods } from "./core/scatteredPeriods.js"
import { mixedSpecOf, type Table } from "./core/Table.js"
import { Outage } from "../../Connector.js"
import type { Catalog } from "./RestCatalog.js"
import type { Warehouse } from "./Warehouse.js"

type Unstored = DataPart & { readonly unstored: NonNullable<DataPart["unstored"]> }

const joinedBytesMax = 64 * 1024 * 1024
const joinedPartsMax = 1024

const isUnstored = (part: DataPart): part is Unstored => part.unstored !== undefined

export const scatteredIn = (parts: ReadonlyArray<DataPart>) =>
  scatteredPeriods(parts.filter((part) => isUnstored(part) && part.isMixed !== true))

/** The table's default spec stays as it is. A catalog ignores a spec that the table has already. */
export const addMixedSpec = (catalog: Catalog, table: Table) =>
  catalog.commit({
    requirements: [{ type: "assert-table-uuid", uuid: table["table-uuid"] }],
    updates: [
      {
        action: "add-spec",
        spec: { "spec-id": 1 + Math.max(...table["partition-specs"].map((spec) => spec["spec-id"])), fields: [] }
      }
    ]
  })

/** Each attempt has a new name, so no file is ever overwritten. */
const storeAsOne = (warehouse: Warehouse, parts: ReadonlyArray<Unstored>): Effect.Effect<DataPart, Outage> =>
  Effect.gen(function* () {
    const [{ isMixed, period }] = parts
    const { bytes, columns, rows } = yield* Effect.mapError(
      joinIceberg(parts.map((part) => ({ ...part, bytes: part.unstored.bytes }))),
      ({ message }) => new Outage("Parquet files cannot be joined", 0, message)
    )
    const path = `${parts[0].path}${randomUUID()}.parquet`
    yield* warehouse.write(path, Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length))
    return { path, period, isMixed, rows, sizeBytes: bytes.length, columns }
  })

/** Returns stored files with the same rows. Periods are mixed only if a table is given that allows it. */
export const storeParts = (
  warehouse: Warehouse,
  parts: ReadonlyArray<DataPart>,
  table?: Table
): Effect.Effect<ReadonlyArray<DataPart>, Outage> =>
  Effect.flatMap(MemoryBudget, ({ of }) => {
    const scattered = table && mixedSpecOf(table) && scatteredIn(parts)
    const files: Array<{ readonly parts: Array<Unstored>; sizeBytes: number }> = []
    const lastByKind = new Map<string, (typeof files)[number]>()
    for (const given of parts.filter(isUnstored)) {
      const part = scattered?.has(given.period)
        ? { ...given, path: given.path.replace(/[^/]*\/$/, "other/"), period: null, isMixed: true }
        : given
      const kind = `${part.unstored.layout} ${part.isMixed === true ? "mixed" : part.period}`
      let file = lastByKind.get(kind)
      if (
        file === undefined ||
        file.sizeBytes + part.sizeBytes > of.icebergFile.capped(joinedBytesMax) ||
        file.parts.length >= joinedPartsMax
      ) {
        file = { parts: [], sizeBytes: 0 }
        files.push(file)
        lastByKind.set(kind, file)
      }
      file.parts.push(part)
      file.sizeBytes += part.sizeBytes
    }
    return Effect.map(
      Effect.forEach(files, (file) => storeAsOne(warehouse, file.parts), { concurrency: 2 }),
      (stored) => [...parts.filter((part) => !isUnstored(part)), ...stored]
    )
  })
