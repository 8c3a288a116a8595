/**
 * Writes a topic as Parquet files to a folder, S3 or Azure, each record exactly once.
 *
 *     _format                                                        1 if the target has files of release 0.6.0, else 2
 *     _ranges/<topic>-<id>-<partition>/<from>                        the end of the batch that begins at that offset
 *     _evidence/<topic>-<id>-<partition>/<from>                      the `Evidence` for that end. Files of release 0.7.0 have none.
 *     date=2026-01-31/hour=09/<topic>-<id>-<partition>-<from>.parquet   that batch's records of that hour
 *
 * A range is created before its evidence and its files, and only once. So a node that writes from an offset, after a crash or beside a deposed owner, writes
 * the same records under the same names, and passes over the files that exist.
 */
import * as FileEncoder from "@effectmq/export/FileEncoder"
import { Metadata } from "@effectmq/metadata/Metadata"
import { FairQueue } from "@effectmq/runtime/scheduler/FairQueue"
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import { FolderFiles } from "@effectmq/storage/disk/FolderFiles"
import * as Effect from "effect/Effect"
import {
  attempt,
  type Batch,
  type Connector,
  type LogRecord,
  Outage,
  type Outcomes,
  outageOf,
  type Partition
} from "../Connector.js"
import type { Job } from "../jobs/Job.js"
import { batchBytesMax, encodeRowGroups } from "./encodeRowGroups.js"
import { asOutage, type Bucket, credentialsFor, openBucket, openContainer } from "./openBucket.js"

interface Target {
  /** False where it exists. */
  create(key: string, bytes: Buffer): Effect.Effect<boolean, Outage>
  has(key: string): Effect.Effect<boolean, Outage>
  read(key: string): Effect.Effect<Buffer, Outage>
  isEmpty(directory: string): Effect.Effect<boolean, Outage>
  /** The greatest name in the directory that is after this one. */
  last(directory: string, after: string): Effect.Effect<string, Outage>
}

const hourMs = 3_600_000
const yearTenThousandMs = Date.UTC(10_000, 0)
/** More than the hours of a year. */
const periodsMax = 10_000
const turns = new FairQueue({ runningMax: 2 })

const inFolder = (folder: string): Target => {
  const files = new FolderFiles(folder)
  return {
    create: (key, bytes) => attempt(() => files.create(key, bytes)),
    has: (key) => attempt(() => files.has(key)),
    read: (key) => attempt(() => files.read(key)),
    isEmpty: (directory) => attempt(async () => (await files.list(directory)).length === 0),
    last: (directory, after) =>
      attempt(async () => (await files.list(directory)).reduce((last, name) => (name > last ? name : last), after))
  }
}

const inBucket = ({ store, upload }: Bucket): Target => {
  const unless = (reason: string, effect: Effect.Effect<unknown, Effect.Error<ReturnType<typeof store.put>>>) =>
    asOutage(
      Effect.catch(Effect.as(effect, true), (error) => (error.reason === reason ? Effect.succeed(false) : Effect.fail(error)))
    )
  const target: Target = {
    create: (key, bytes) => unless("conflict", upload(key, bytes, "absent")),
    has: (key) => unless("absent", store.head(key)),
    read: (key) => asOutage(Effect.map(store.get(key), ({ bytes }) => bytes)),
    isEmpty: (directory) =>
      asOutage(Effect.map(store.list(`${directory}/`, { countMax: 1 }), ({ objects }) => objects.length === 0)),
    last: (directory, after) =>
      Effect.flatMap(asOutage(store.list(`${directory}/`, { after: `${directory}/${after}` })), ({ next, objects }) => {
        const last = objects.at(-1)?.key.slice(directory.length + 1) ?? after
        return next === undefined ? Effect.succeed(last) : target.last(directory, last)
      })
  }
  return target
}

const openTarget = ({ host: { nodeSettings } }: Job, { azure, folder = "", s3 }: OptionsOf<"parquet">) =>
  Effect.gen(function* () {
    if (azure !== undefined) return inBucket(yield* openContainer(nodeSettings, azure))
    if (s3 === undefined) return inFolder(folder)
    return inBucket(yield* openBucket({ ...s3, credentials: yield* credentialsFor(nodeSettings, s3) }))
  })

/** An error of the encoder can quote a value. */
const notEncoded = (error: unknown) => new Outage("a Parquet file cannot be encoded", 0, outageOf(error).message)

const padded = (offset: number): string => String(offset).padStart(16, "0")
/** Readers pass over names that begin with a dot or an underscore. */
const nameOf = ({ logId, name, partition }: Partition): string => `${name.replace(/^[._]/, "x$&")}-${logId}-${partition}`
const rangeKeyOf = (partition: Partition, from: number): string => `_ranges/${nameOf(partition)}/${padded(from)}`
const evidenceKeyOf = (partition: Partition, from: number): string => `_evidence/${nameOf(partition)}/${padded(from)}`

/** The name of the last batch in a directory, or undefined. A listing can be long, so it begins shortly before `near`. */
const lastNear = (
  target: Target,
  directory: string,
  near: number,
  distance = 4096
): Effect.Effect<string | undefined, Outage> => {
  const after = near > distance ? padded(near - distance) : "0"
  return Effect.flatMap(target.last(directory, after), (last) => {
    if (last !== after) return Effect.succeed(last)
    return after === "0" ? Effect.succeed(undefined) : lastNear(target, directory, near, 64 * distance)
  })
}

const offsetIn = (text: string): Effect.Effect<number, Outage> =>
  /^\d{1,16}$/.test(text)
    ? Effect.succeed(Number(text))
    : Effect.fail(new Outage("_ranges holds a file that the connector did not write"))

/** Release 0.6.0 wrote most logical types as their base types. Its targets keep those, so that one query reads all of their files. */
const hasBaseTypes = (target: Target): Effect.Effect<boolean, Outage> =>
  Effect.gen(function* () {
    if (!(yield* target.has("_format")))
      yield* target.create("_format", Buffer.from((yield* target.isEmpty("_ranges")) ? "2" : "1"))
    return String(yield* target.read("_format")) === "1"
  })

/**
 * Publishers choose the times, so the records of periods beyond the limit go to period 0. That period comes first. Otherwise the retry of a
 * partly written batch would give these records their own files, and a later retry of the whole batch would write them again.
 */
export const byPeriod = <A extends Pick<LogRecord, "timestampMs">>(records: ReadonlyArray<A>, periodMs: number) => {
  const recordsByPeriod = new Map<number, Array<A>>()
  for (const record of records) {
    const own = Math.floor(Math.min(Math.max(record.timestampMs, 0), yearTenThousandMs - 1) / periodMs)
    const period = recordsByPeriod.size < periodsMax || recordsByPeriod.has(own) ? own : 0
    if (recordsByPeriod.get(period)?.push(record) === undefined) recordsByPeriod.set(period, [record])
  }
  return new Map([...recordsByPeriod].sort(([one], [other]) => one - other))
}

export const parquet = (job: Job, options: OptionsOf<"parquet">) =>
  Effect.gen(function* () {
    const { flushSeconds = 60, partitionBy = "hour", schema } = options
    const metadata = yield* Metadata
    const target = yield* openTarget(job, options)
    let keepsBaseTypes: boolean | undefined
    /** It precedes the first range. The connector opens without it, so that its partitions record their openings during an outage. */
    const readFormat = Effect.gen(function* () {
      return (keepsBaseTypes ??= yield* hasBaseTypes(target))
    })
    const periodMs = partitionBy === "hour" ? hourMs : 24 * hourMs

    const encode = (topic: string, records: ReadonlyArray<LogRecord>) =>
      Effect.gen(function* () {
        const encoder = yield* FileEncoder.make({
          format: "parquet",
          tenant: job.tenant,
          topic,
          keepsBaseTypes: keepsBaseTypes === true,
          // Readers put a folder's value in the place of a column of the same name.
          reservedNames: partitionBy === "hour" ? ["date", "hour"] : ["date"],
          ...(schema !== undefined && { subject: schema })
        })
        return yield* encodeRowGroups(encoder, records)
      }).pipe(Effect.scoped, Effect.provideService(Metadata, metadata), Effect.mapError(notEncoded))

    const send = (batch: Batch, outcomes: Outcomes) =>
      Effect.gen(function* () {
        if (batch.evidenceAt !== undefined)
          yield* target.create(evidenceKeyOf(batch, batch.from), Buffer.from(batch.evidenceAt()))
        const recordsByPeriod = byPeriod(batch.records, periodMs)
        if (recordsByPeriod.size > periodsMax) {
          job.note(`a batch of ${batch.name} needs more than ${periodsMax} files: the rest is under date=1970-01-01`)
        }
        for (const [period, records] of recordsByPeriod) {
          const time = new Date(period * periodMs).toISOString()
          const directory = `date=${time.slice(0, 10)}${partitionBy === "hour" ? `/hour=${time.slice(11, 13)}` : ""}`
          const key = `${directory}/${nameOf(batch)}-${padded(batch.from)}.parquet`
          const isNew = !(yield* target.has(key)) && (yield* target.create(key, yield* encode(batch.name, records)))
          if (isNew) outcomes.stored(records)
          else outcomes.skipped(records)
        }
        return undefined
      })

    const offsetAt = (key: string) => Effect.flatMap(target.read(key), (bytes) => offsetIn(bytes.toString()))

    const connector: Connector = {
      sink: {
        recordsMax: Number.POSITIVE_INFINITY,
        get bytesMax() {
          return batchBytesMax(job.host.budget)
        },
        gatherMs: flushSeconds * 1000,
        turns,
        send,
        storedPosition: (partition, near) =>
          Effect.gen(function* () {
            yield* readFormat
            const [ranges, evidence] = [`_ranges/${nameOf(partition)}`, `_evidence/${nameOf(partition)}`]
            const last = yield* lastNear(target, ranges, near)
            if (last === undefined) return undefined
            const lastEvidence = yield* lastNear(target, evidence, yield* offsetIn(last))
            return {
              until: yield* offsetAt(`${ranges}/${last}`),
              evidence: lastEvidence && String(yield* target.read(`${evidence}/${lastEvidence}`))
            }
          }),
        ranges: {
          lastFrom: (partition, position, isStored) =>
            Effect.gen(function* () {
              const directory = `_ranges/${nameOf(partition)}`
              const last = yield* target.last(directory, isStored ? padded(position) : "0")
              if (last === "0") return position
              const isAhead = isStored || (yield* offsetAt(`${directory}/${last}`)) > position
              return isAhead ? yield* offsetIn(last) : position
            }),
          claim: (partition, from, until) => {
            const key = rangeKeyOf(partition, from)
            return Effect.flatMap(target.create(key, Buffer.from(String(until))), (isNew) =>
              isNew ? Effect.succeed(until) : offsetAt(key)
            )
          }
        }
      }
    }
    return connector
  })
