/**
 * Appends a topic to an Iceberg table, each record exactly once.
 *
 * The owner of a partition encodes a batch as data files, and proposes them to the committer. It stores large files itself, and leaves small
 * ones to the committer, which joins them. No reader sees a file before its commit. A partition has one proposal at a time and stores its files
 * after a failed attempt, so an outage of the catalog takes no memory.
 */
import { createHash } from "node:crypto"
import { crc32c } from "@effectmq/bytes/Crc32c"
import * as FileEncoder from "@effectmq/export/FileEncoder"
import { fitsTimestamp, type IcebergField } from "@effectmq/export/IcebergField"
import { Metadata } from "@effectmq/metadata/Metadata"
import { FairQueue, inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import type { IcebergOptions, OptionsOf } from "@effectmq/schemas/metadata/Connector"
import type { DataPart, PartsProposal } from "@effectmq/schemas/rpc/IcebergRpcs"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import * as Effect from "effect/Effect"
import type * as Result from "effect/Result"
import { evolveSchema, firstFieldsOf } from "./core/evolveSchema.js"
import { scatteredPeriods } from "./core/scatteredPeriods.js"
import { mixedSpecOf, periodMsByTransform, specOf, type Table } from "./core/Table.js"
import { positionIn } from "./core/tablePositions.js"
import {
  type Batch,
  type Connector,
  type LogRecord,
  Outage,
  type Outcomes,
  outageOf,
  type Partition,
  PositionLost
} from "../../Connector.js"
import type { Job } from "../../jobs/Job.js"
import { busyTable, conflictsMax } from "./commitProposals.js"
import { batchBytesMax, encodeRowGroups } from "../encodeRowGroups.js"
import { joinCommitter } from "./committer.js"
import { PendingProposals } from "./PendingProposals.js"
import { type Catalog, openCatalog } from "./RestCatalog.js"
import { addMixedSpec, storeParts } from "./storeParts.js"
import { openWarehouse } from "./Warehouse.js"

/** Applies while periods cannot be mixed, so that each hour or day of a batch needs a file. */
const filesPerBatchMax = 256
/** The time after which a catalog that did not add the spec for mixed files is asked again. */
const mixAgainMs = 600_000
/** Engines remove files that have not been committed, by default after three days. */
const uncommittedMsMax = 6 * 3_600_000
const turns = new FairQueue({ runningMax: 2 })

const checked = <A>(compute: () => A): Effect.Effect<A, Outage> => Effect.try({ try: compute, catch: outageOf })

/** An error of the encoder can quote a value. */
const encoding = Effect.mapError(
  (error: FileEncoder.ExportError) => new Outage("a Parquet file cannot be encoded", 0, error.message)
)

const keyOf = ({ logId, partition }: Partition): string => `${logId}/${partition}`

const periodOf = ({ timestampMs }: LogRecord, periodMs: number | undefined): number | null =>
  periodMs !== undefined && fitsTimestamp(timestampMs) ? Math.floor(timestampMs / periodMs) : null

/** Callers that wait together share one request, which begins after all of them have asked. */
const sharedLoad = (catalog: Catalog): Effect.Effect<Table | undefined, Outage> => {
  const inTurn = inTurns(1)
  let begun = 0
  let last: { readonly number: number; readonly result: Result.Result<Table | undefined, Outage> } | undefined
  return Effect.suspend(() => {
    const begunBefore = begun
    return inTurn(
      Effect.gen(function* () {
        if (last === undefined || last.number <= begunBefore)
          last = { number: ++begun, result: yield* Effect.result(catalog.load()) }
        return yield* Effect.fromResult(last.result)
      })
    )
  })
}

export const iceberg = (
  job: Job,
  options: OptionsOf<"parquet">,
  target: IcebergOptions,
  groupId: number,
  givenCatalog?: Catalog
) =>
  Effect.gen(function* () {
    const { flushSeconds = 60, partitionBy = "hour", schema: subject } = options
    const metadata = yield* Metadata
    const catalog = givenCatalog ?? (yield* openCatalog(job, target, options.s3))
    const warehouse = yield* openWarehouse(
      job.host.nodeSettings,
      options,
      target.usesVendedCredentials === true ? catalog : undefined
    )
    const removesUnusedFiles = target.signingName === "s3tables" || target.warehouse?.includes(":s3tablescatalog/") === true
    const propose = yield* joinCommitter(
      job,
      { catalog, warehouse, removesUnusedFiles, note: (error) => job.note(error) },
      groupId
    )
    const load = sharedLoad(catalog)
    const changing = inTurns(1)
    /** The positions that the table was last seen to have. */
    const seenByLog = new Map<string, number | undefined>()
    const pending = new PendingProposals(job.host.budget)
    yield* Effect.addFinalizer(() => Effect.sync(() => pending.clear()))
    let mixFromMs = 0
    const mayMix = () => performance.now() >= mixFromMs
    /** As the table was last seen to be partitioned. */
    let lastPeriodMs = periodMsByTransform[partitionBy]

    const periodMsOf = (table: Table) =>
      checked(() => {
        lastPeriodMs = periodMsByTransform[specOf(table).fields[0]?.transform]
        return lastPeriodMs
      })

    const create = (wanted: ReadonlyArray<IcebergField>) => {
      const fields = firstFieldsOf(wanted)
      const source = fields.find(({ name }) => name === "_timestamp")?.id
      const byTime = { "field-id": 1000, "source-id": source, name: `_timestamp_${partitionBy}`, transform: partitionBy }
      return catalog.create({
        ...(warehouse.root !== undefined && { location: [warehouse.root, ...target.table.split(".")].join("/") }),
        "stage-create": false,
        schema: { type: "struct", "schema-id": 0, fields },
        "partition-spec": { "spec-id": 0, fields: [byTime] },
        properties: { "format-version": "2", "write.metadata.delete-after-commit.enabled": "true" }
      })
    }

    /** Creates or changes the table until it has a column for each field. */
    const tableFor = (wanted: ReadonlyArray<IcebergField>) =>
      Effect.gen(function* () {
        for (let attempts = 0; attempts < conflictsMax; attempts++) {
          const table = yield* load
          if (table === undefined) {
            yield* changing(create(wanted))
            continue
          }
          const periodMs = yield* periodMsOf(table)
          const evolved = yield* checked(() => evolveSchema(table, wanted))
          if ("ids" in evolved) return { table, periodMs, ids: evolved.ids, fields: JSON.stringify(wanted) }
          yield* changing(catalog.commit(evolved.change))
        }
        return yield* Effect.fail(busyTable)
      })
    type Layout = Effect.Success<ReturnType<typeof tableFor>>

    const openEncoder = (topic: string) =>
      encoding(Effect.provideService(FileEncoder.makeIceberg({ tenant: job.tenant, topic, subject }), Metadata, metadata))

    const encodeFile = (batch: Batch, layout: Layout, period: number | null, records: ReadonlyArray<LogRecord>) =>
      Effect.gen(function* () {
        const encoder = yield* openEncoder(batch.name)
        const { ids } = JSON.stringify(encoder.fields) === layout.fields ? layout : yield* tableFor(encoder.fields)
        yield* encoding(encoder.identify(ids))
        const bytes = yield* encoding(encodeRowGroups(encoder, records))
        const day = period === null ? "other" : new Date(records[0].timestampMs).toISOString().slice(0, 10)
        const hash = createHash("sha256").update(JSON.stringify([encoder.fields, ids]))
        const file: DataPart = {
          path: `${layout.table.location.replace(/\/$/, "")}/data/${day}/`,
          unstored: { layout: hash.digest("base64"), bytes },
          period,
          rows: records.length,
          sizeBytes: bytes.length,
          columns: yield* encoding(encoder.metrics)
        }
        return file
      }).pipe(Effect.scoped)

    /** After a failure, the batch is read again, and ends where it would need too many files. */
    const allowMixing = (table: Table) =>
      changing(addMixedSpec(catalog, table)).pipe(
        Effect.flatMap((changed) => (changed === undefined ? load : Effect.succeed(changed))),
        Effect.filterOrFail(
          (changed) => changed !== undefined && mixedSpecOf(changed) !== undefined,
          () => busyTable
        ),
        Effect.mapError(({ message, pauseMs }) => {
          mixFromMs = performance.now() + mixAgainMs
          return new Outage(`records with scattered times cannot share a file for now: ${message}`, pauseMs)
        })
      )

    const filesOf = (batch: Batch, layout: Layout, records: ReadonlyArray<LogRecord>) =>
      Effect.gen(function* () {
        const recordsByPeriod = new Map<number | null | "mixed", Array<LogRecord>>()
        const periods = records.map((record) => ({ period: periodOf(record, layout.periodMs), rows: 1 }))
        const scattered = scatteredPeriods(mayMix() ? periods : [])
        for (const [at, { period }] of periods.entries()) {
          const key = scattered.has(period) ? "mixed" : period
          if (recordsByPeriod.get(key)?.push(records[at]) === undefined) recordsByPeriod.set(key, [records[at]])
        }
        if (recordsByPeriod.size > filesPerBatchMax)
          return yield* Effect.fail(new Outage("a batch needs too many files, and is read again"))
        if (scattered.size > 0 && mixedSpecOf(layout.table) === undefined) yield* allowMixing(layout.table)
        const files: Array<DataPart> = []
        for (const [period, some] of recordsByPeriod) {
          const isMixed = period === "mixed"
          const file = { ...(yield* encodeFile(batch, layout, isMixed ? null : period, some)), isMixed }
          files.push(...(pending.hasRoomFor([...files, file]) ? [file] : yield* storeParts(warehouse, [file])))
        }
        return files
      })

    const prepare = (batch: Batch) =>
      Effect.gen(function* () {
        const { logId, name, partition } = batch
        const expected = seenByLog.get(keyOf(batch))
        const records = batch.records.filter(({ offset }) => offset >= (expected ?? 0))
        if (records.length === 0) return
        const layout = yield* tableFor((yield* Effect.scoped(openEncoder(name))).fields)
        const files = yield* filesOf(batch, layout, records)
        const { "default-spec-id": specId, "table-uuid": tableUuid } = layout.table
        const until = records[records.length - 1].offset + 1
        const evidence = batch.evidenceAt?.(until)
        pending.set(keyOf(batch), { tableUuid, specId, name, logId, partition, expected, until, evidence, files })
      })

    /** The proposal must be stored under this key. A repeated attempt first stores the files, which frees their memory. */
    const attemptCommit = (key: symbol, isRepeated: boolean) =>
      Effect.gen(function* () {
        let proposal = pending.get(key) as PartsProposal
        if (isRepeated) proposal = { ...proposal, files: yield* storeParts(warehouse, proposal.files) }
        pending.set(key, proposal)
        return yield* Effect.tapError(propose(proposal), ({ pauseMs }) => Effect.sync(() => job.pauseTarget(pauseMs)))
      })

    const commit = (partition: Partition) =>
      Effect.gen(function* () {
        const key = yield* pending.claim(keyOf(partition))
        if (pending.get(key) === undefined) return
        let attempts = 0
        const verdict = yield* Effect.timeoutOption(
          job.retried(() => job.watched(attemptCommit(key, attempts++ > 0))),
          uncommittedMsMax
        )
        const proposal = pending.get(key) as PartsProposal
        if (verdict._tag === "None" || verdict.value === "outdated")
          return yield* Effect.fail(
            new Outage(`the files of a batch are outdated: partition ${partition.partition} continues from the table's position`)
          )
        seenByLog.set(keyOf(partition), proposal.until)
        job.tally.sent += proposal.files.reduce((sum, { rows }) => sum + rows, 0)
      }).pipe(Effect.scoped)

    const storedPosition = (partition: Partition) =>
      Effect.gen(function* () {
        const table = yield* load
        if (table !== undefined) yield* periodMsOf(table)
        const before = seenByLog.get(keyOf(partition)) ?? 0
        const stored = yield* checked(() => positionIn(table?.properties ?? {}, partition))
        seenByLog.set(keyOf(partition), stored?.until)
        if ((stored?.until ?? 0) >= before) return stored
        return yield* Effect.fail(
          new PositionLost("the table has lost committed rows: they are written again if the topic still has them")
        )
      })

    const connector: Connector = {
      sink: {
        recordsMax: Number.POSITIVE_INFINITY,
        get bytesMax() {
          return batchBytesMax(job.host.budget)
        },
        // All partitions end their batches at the same time, so that they share a snapshot.
        get gatherMs() {
          return flushSeconds * 1000 - (Math.floor(agreedNowMs()) % (flushSeconds * 1000))
        },
        turns,
        targetId: crc32c(Buffer.from(`${warehouse.root ?? [target.catalog, target.warehouse]} ${target.table}`)),
        endOf: (records) => {
          if (mayMix()) return undefined
          const periods = new Set<number | null>()
          return records.find((record) => periods.add(periodOf(record, lastPeriodMs)).size > filesPerBatchMax)?.offset
        },
        send: (batch: Batch, outcomes: Outcomes) =>
          Effect.suspend(() => {
            pending.delete(keyOf(batch))
            return Effect.map(prepare(batch), () => void outcomes.skipped(batch.records))
          }),
        commit,
        position: (partition) => Effect.map(storedPosition(partition), (stored) => stored?.until),
        storedPosition
      }
    }
    return connector
  })
