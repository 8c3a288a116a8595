/**
 * The port of a connector. An adapter only talks to the other system: positions, retries, dead letters, lag and failover are the engine's.
 */
import type { ExportRecord } from "@effectmq/export/ExportRecord"
import type { FairQueue } from "@effectmq/schemas/limits/FairQueue"
import type { RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import * as Effect from "effect/Effect"
import { messageOf } from "../core/CompiledRule.js"
import type { Fields } from "../core/Values.js"

/** It may work later: the same is tried again after a pause. */
export class Outage {
  readonly _tag = "Outage"

  constructor(
    readonly message: string,
    /** The least pause, where the other side names one. */
    readonly pauseMs = 0
  ) {}
}

/** The other side has lost records that it had accepted. The partition is read again from the sink's `position`. */
export class PositionLost extends Outage {}

export const outageOf = (error: unknown): Outage => {
  if (error instanceof Outage) return error
  const cause = error instanceof Error ? (error.cause ?? error) : error
  return new Outage(messageOf(cause instanceof AggregateError ? cause.errors[0] : cause))
}

export const attempt = <A>(act: (signal: AbortSignal) => Promise<A>): Effect.Effect<A, Outage> =>
  Effect.tryPromise({ try: act, catch: outageOf })

/** A message as it is read, and as its dead letter is written. */
export interface Letter {
  readonly key: Buffer | undefined
  readonly value: Buffer | undefined
  readonly headers: ReadonlyArray<RecordHeader>
}

export interface LogRecord extends Letter, Pick<ExportRecord, "partition" | "offset" | "timestampMs" | "encodedHeaders"> {
  /** Its MQTT topic in a bound topic, else the topic's name. */
  readonly topic: string
}

export const fieldsOf = ({ key, offset, partition, timestampMs, topic }: LogRecord): Fields => ({
  topic,
  key,
  partition,
  offset,
  timestamp: timestampMs
})

export interface Partition {
  readonly name: string
  /** Digits. They change wherever offsets are used again, so that with it an offset names one record. */
  readonly logId: string
  readonly partition: number
}

/** Committed records from offset `from` on, in order. */
export interface Batch extends Partition {
  readonly from: number
  readonly records: ReadonlyArray<LogRecord>
}

/** A record that will never be taken, and why. */
export type Rejection = readonly [LogRecord, reason: string]

/** Of the event loop, for records in a row. */
const turnMsMax = 10

/** Converts the records in turns with other work. A record on which `convert` throws is rejected. */
export const convertAll = async <A>(records: ReadonlyArray<LogRecord>, convert: (record: LogRecord) => A) => {
  const converted: Array<A> = []
  const rejections: Array<Rejection> = []
  let sinceMs = performance.now()
  for (const record of records) {
    try {
      converted.push(convert(record))
    } catch (error) {
      rejections.push([record, messageOf(error)])
    }
    if (performance.now() - sinceMs < turnMsMax) continue
    await new Promise((resolve) => setImmediate(resolve))
    sinceMs = performance.now()
  }
  return { converted, rejections }
}

/**
 * Offers the items in order. If the other side objects to several, they are offered again in halves, until the bad ones stand alone.
 * `offer` returns the objection, or undefined if the items were taken.
 */
export const offerInHalves = async <A>(
  items: ReadonlyArray<A>,
  offer: (some: ReadonlyArray<A>) => Promise<string | undefined>,
  reject: (item: A, reason: string) => void
): Promise<void> => {
  const objection = items.length === 0 ? undefined : await offer(items)
  if (objection === undefined) return
  if (items.length === 1) return reject(items[0], objection)
  for (const half of [items.slice(0, items.length >> 1), items.slice(items.length >> 1)]) await offerInHalves(half, offer, reject)
}

export interface Sink {
  readonly recordsMax: number
  readonly bytesMax: number
  /** How long records gather before a batch that is not full is sent. */
  readonly gatherMs?: number
  /** While it is behind, the next batch is read as this one is sent. Not for a sink with `turns` or `ranges`. */
  readonly readsAhead?: boolean
  /** The position is stored after each batch, so that a crash repeats far fewer records than their destinations remember. */
  readonly savesEachBatch?: boolean
  /** Large batches: this lets only some of the node's be in memory at once. */
  readonly turns?: FairQueue
  /** Succeeds once the other side has all but those that it rejects. After an outage it is given the same batch. */
  send(batch: Batch): Effect.Effect<ReadonlyArray<Rejection>, Outage>
  /** For exactly once: the offset up to which the other side has the records, if it knows. Its `send` skips the records before it. */
  position?(partition: Partition): Effect.Effect<number | undefined, Outage>
  /** With `position`: it changes when the connector is given another target, which is not owed the earlier records. */
  readonly targetId?: number
  /** For exactly once: the other side keeps where each batch begins and ends, so that a repeated one is the same. */
  readonly ranges?: {
    /** Where the last began, if it ends after `position`; else that. `isStored`: no batch spans the position. */
    lastFrom(partition: Partition, position: number, isStored: boolean): Effect.Effect<number, Outage>
    /** Answers the end that was first claimed for a batch from there. */
    claim(partition: Partition, from: number, until: number): Effect.Effect<number, Outage>
  }
}

export interface Connector {
  /** Is given each partition of the topic on the node that has it. */
  readonly sink?: Sink | undefined
  /** Brings messages until it fails, on one node of the cluster. It calls `working` once it is connected. */
  readonly feed?: ((working: () => void) => Effect.Effect<never, Outage>) | undefined
}
