/**
 * The port of a connector. An adapter only talks to the other system: positions, retries, dead letters, lag and failover are the engine's.
 */
import type { ExportRecord } from "@effectmq/export/ExportRecord"
import type { FairQueue, InTurn } from "@effectmq/runtime/scheduler/FairQueue"
import type { RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import * as Effect from "effect/Effect"
import { messageOf } from "./core/CompiledRule.js"
import type { Fields } from "./core/Values.js"

/** It may work later: the same is tried again after a pause. */
export class Outage {
  readonly _tag = "Outage"

  constructor(
    /** It is logged and shown to viewers, so it must not quote a record. */
    readonly message: string,
    /** The least pause, where the other side names one. */
    readonly pauseMs = 0,
    /** A longer message that may quote a record. */
    readonly detail: string | undefined = undefined
  ) {}
}

/** The target works, but has no room for the record now. */
export class Backpressure extends Outage {}

/** An outage that counts against a sink's `attemptsMax`. */
export class ErrorResponse extends Outage {
  constructor(
    message: string,
    pauseMs: number,
    detail: string | undefined,
    readonly mayBeAboutRecord: boolean
  ) {
    super(message, pauseMs, detail)
  }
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

/** In a shovel's dead letter from a queue: the exchange that the message was published to. */
export const exchangeHeader = "emq-exchange"

export interface LogRecord extends Letter, Pick<ExportRecord, "partition" | "offset" | "timestampMs" | "encodedHeaders"> {
  /** Its MQTT topic in a bound topic, else the topic's name. */
  readonly topic: string
  /** Where the message was published, if it is a dead letter from a queue. */
  readonly address?: { readonly exchange: string; readonly routingKey: string }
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
  /** Replaces the job's own run for the records that it has taken over from another site. */
  readonly run?: string | undefined
  readonly partition: number
}

/** Committed records from offset `from` on, in order. */
export interface Batch extends Partition {
  readonly from: number
  /** For a sink that `namesRecords`: the ids of records from this offset on include a checksum. Undefined: none do. */
  readonly checksumsFrom?: number | undefined
  /** For a sink that `sharesIds`: a second site can derive the source ids for the records from this offset on. Undefined: for none. */
  readonly sharedIdsFrom?: number | undefined
  /** For a sink with `storedPosition`: the text to store with a position in this batch. Without an argument, with the end of the batch. */
  readonly evidenceAt?: ((until?: number) => string) | undefined
  readonly records: ReadonlyArray<LogRecord>
}

/** The highest position that a target has stored for one `Partition`. */
export interface StoredPosition {
  readonly until: number
  /** The last text of `Batch.evidenceAt` that it has stored there, if any. */
  readonly evidence: string | undefined
}

/** Why a record will never be taken. */
export class Refusal {
  constructor(
    /** It is logged and shown to viewers, so it must not quote a record. */
    readonly summary: string,
    /** For the dead letter. It may quote the record. */
    readonly reason = summary
  ) {}
}

export const notConverted = (error: unknown): Refusal => new Refusal("a message cannot be converted", messageOf(error))

export const refusedAtOtherSite = new Refusal("the record was refused before this site took the connector over")

export type Rejection = readonly [LogRecord, Refusal]

/** A sink reports each record's outcome here as soon as it knows it. Records without an outcome are sent again. */
export interface Outcomes<A = LogRecord> {
  stored(records: ReadonlyArray<A>): void
  /** There is nothing to send for these records, for example because the target already has them. */
  skipped(records: ReadonlyArray<A>): void
  refused(record: A, refusal: Refusal): void
  /** For a sink that commits a position: it awaits this before the commit, and reports the record as refused after the commit. */
  storeDeadLetter(record: A, refusal: Refusal): Promise<void>
}

/** Why some records of a request have no outcome. A `Refusal` says that at least one of them is bad, and `Delivery` then searches for it. */
export type Objection = Refusal | Outage | undefined

/** Converts the records in turns with other work. A record on which `convert` throws an error or a `Refusal` is rejected. */
export const convertAll = async <A>(records: ReadonlyArray<LogRecord>, convert: (record: LogRecord) => A) => {
  const converted: Array<A> = []
  const rejections: Array<Rejection> = []
  const steps = new Steps("rules.connector")
  for (const record of records) {
    try {
      converted.push(convert(record))
    } catch (error) {
      rejections.push([record, error instanceof Refusal ? error : notConverted(error)])
    }
    if (steps.isTimeOver()) await steps.pause()
  }
  return { converted, rejections }
}

export interface DeliveryLimits {
  /** A record becomes a dead letter after this many `ErrorResponse`s. Those that may be about a record are counted separately. */
  readonly attemptsMax?: number | undefined
  /** The sink never refuses a request of up to this many records as a whole. */
  readonly classifiedTogether?: number | undefined
  /** Each request has one record. It is for a target that can defer a record and accept the next one. */
  readonly sendsSingly?: boolean | undefined
  /** Limits the requests that are in flight for all partitions together. */
  readonly inTurn?: InTurn | undefined
}

export interface Sink extends DeliveryLimits {
  readonly recordsMax: number
  readonly bytesMax: number
  /** How long records gather before a batch that is not full is sent. */
  readonly gatherMs?: number
  /** While it is behind, the next batch is read as this one is sent. Not for a sink with `turns` or `ranges`. */
  readonly readsAhead?: boolean
  /** The position is stored after each batch, so that a crash repeats far fewer records than their destinations remember. */
  readonly savesEachBatch?: boolean
  /** The target recognises a repeated record by an id, and cannot say which offsets it has. */
  readonly namesRecords?: boolean
  /** Its outputs have source ids, which the same job at a second site must be able to derive. */
  readonly sharesIds?: boolean
  /** Large batches: this lets only some of the node's be in memory at once. */
  readonly turns?: FairQueue
  /** Makes one attempt. `batch.records` are those that have no outcome yet, or the first of them. `batch.from` stays the same. */
  send(batch: Batch, outcomes: Outcomes): Effect.Effect<Objection, Outage>
  /** The offset at which a batch has to end, if the sink cannot take all of these records together. It takes at least one. */
  endOf?(records: ReadonlyArray<LogRecord>): number | undefined
  /**
   * For a sink with `position` that commits several partitions together: `send` only prepares a batch, and this waits for its commit, without
   * a turn or the records. It counts the records that are sent. If it fails, the partition is read again from the sink's `position`.
   */
  commit?(partition: Partition): Effect.Effect<void, Outage>
  /** For exactly once: the offset up to which the other side has the records, if it knows. Its `send` skips the records before it. */
  position?(partition: Partition): Effect.Effect<number | undefined, Outage>
  /**
   * Every sink with `position` or `ranges` needs it, or it skips records after a rollback of the data directory. The sink stores the evidence
   * no later than the records, and keeps it when it skips records. The position is usually close to `near`.
   */
  storedPosition?(partition: Partition, near: number): Effect.Effect<StoredPosition | undefined, Outage>
  /** A sink with `position` that can refuse records needs it: the offsets in this range that became dead letters, in ascending order. */
  refusedOffsets?(partition: Partition, from: number, until: number): Effect.Effect<ReadonlyArray<number>, Outage>
  /** With `position`: an effect that waits until the connection of the last request has ended. A failover may have lost records then. */
  disconnection?(): Effect.Effect<void>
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
