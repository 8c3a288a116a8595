/**
 * The delivery loop of every sink. A sink sends records and classifies each one. The loop decides what is sent next, and when.
 *
 * Invariants
 * - A record that the sink has classified is never sent again. The others are sent in their order.
 * - A refused record is settled only after its dead letter is stored, and no later request is sent before that.
 * - No request of the connector starts on this node before a pause that the target has asked for is over.
 */
import * as Effect from "effect/Effect"
import { BadRecordSearch } from "./core/BadRecordSearch.js"
import {
  attempt,
  type DeliveryLimits,
  ErrorResponse,
  type Objection,
  Outage,
  type Outcomes,
  PositionLost,
  Refusal
} from "../Connector.js"
import { type Job, pauseMs } from "../jobs/Job.js"

export interface DeliveryOptions<A> extends DeliveryLimits {
  send(records: ReadonlyArray<A>, outcomes: Outcomes<A>): Effect.Effect<Objection, Outage>
  /** Rejects with an `Outage` if the dead letter cannot be stored now. */
  storeDeadLetter(record: A, refusal: Refusal): Promise<void>
  /** Is called once for each record. `leadingCount` is the number of records before the first one that is not settled. */
  onSettled(records: ReadonlyArray<A>, leadingCount: number): void
  /** Waits for the memory that a request with these records needs, and holds it while `request` runs. */
  readonly withRoom?: (<B>(records: ReadonlyArray<A>, request: Effect.Effect<B, Outage>) => Effect.Effect<B, Outage>) | undefined
  /** Wraps each request together with the handling of its outcomes. */
  readonly around?: (request: Effect.Effect<Outage | undefined, Outage>) => Effect.Effect<Outage | undefined, Outage>
}

export class Delivery<A> {
  private readonly search: BadRecordSearch
  private readonly classified = new Set<A>()
  private readonly settled = new Set<A>()
  /** The refused records that are not settled yet. */
  private readonly refusals = new Map<A, Refusal>()
  private readonly deadLetters = new Map<A, Promise<void>>()
  /** The attempts that each record has used. A search for a bad record must not use up the attempts of the good ones for other errors. */
  private readonly errorCounts = { aboutRecord: new Map<A, number>(), other: new Map<A, number>() }
  private leadingCount = 0
  /** The last error response that has advanced the search for a bad record. */
  private blamed: Outage | undefined

  constructor(
    private readonly job: Job,
    private readonly records: ReadonlyArray<A>,
    private readonly options: DeliveryOptions<A>
  ) {
    this.search = new BadRecordSearch(options.classifiedTogether ?? 1)
  }

  /**
   * Sends until all records are settled. It fails as soon as a request achieves nothing, and continues from there when it is run again. The
   * caller's backoff therefore grows only while there is no progress, which `working` reports.
   */
  run(working: () => void): Effect.Effect<void, Outage> {
    return Effect.gen({ self: this }, function* () {
      const { inTurn = (effect) => effect } = this.options
      yield* this.settleRefused()
      while (this.leadingCount < this.records.length) {
        const settledBefore = this.settled.size
        const outage = yield* inTurn(this.requestWhenDue())
        const hasAdvanced = this.settled.size > settledBefore
        if (hasAdvanced) working()
        if (outage === undefined) continue
        if (outage instanceof PositionLost || !(hasAdvanced || outage === this.blamed)) return yield* Effect.fail(outage)
        this.job.noteOutage(outage)
        yield* Effect.sleep(Math.max(pauseMs(0), this.leadingCount < this.records.length ? outage.pauseMs : 0))
      }
    })
  }

  private readonly outcomes: Outcomes<A> = {
    stored: (records) => {
      const fresh = this.classify(records)
      this.job.tally.sent += fresh.length
      this.settle(fresh)
    },
    skipped: (records) => this.settle(this.classify(records)),
    refused: (record, refusal) => {
      if (this.classify([record]).length > 0) this.refusals.set(record, refusal)
    },
    storeDeadLetter: (record, refusal) => {
      const storing = this.deadLetters.get(record) ?? this.options.storeDeadLetter(record, refusal)
      this.deadLetters.set(record, storing)
      return storing.catch((error) => {
        this.deadLetters.delete(record)
        throw error
      })
    }
  }

  /** A pause that begins during the wait for memory gives that memory back, because it can last for an hour. */
  private requestWhenDue(): Effect.Effect<Outage | undefined, Outage> {
    const { job } = this
    const { around = (request) => request, withRoom } = this.options
    if (withRoom === undefined) return Effect.andThen(job.awaitTarget(), around(this.request()))
    const unlessPaused = Effect.suspend(() => (job.isTargetPaused ? Effect.succeedNone : Effect.asSome(around(this.request()))))
    return job.awaitTarget().pipe(
      Effect.flatMap(() => withRoom(this.nextRecords(), unlessPaused)),
      Effect.flatMap((sent) => (sent._tag === "Some" ? Effect.succeed(sent.value) : this.requestWhenDue()))
    )
  }

  /** Sends the next records, and returns the outage that the target has reported, if any. */
  private request(): Effect.Effect<Outage | undefined, Outage> {
    return Effect.gen({ self: this }, function* () {
      const offered = this.nextRecords()
      if (offered.length === 0) return yield* Effect.as(this.settleRefused(), undefined)
      const objection = yield* Effect.catch(this.job.watched(this.options.send(offered, this.outcomes)), Effect.succeed)
      const open = offered.filter((record) => !this.classified.has(record))
      this.search.passed(offered.length - open.length, objection === undefined && this.refusals.size > 0)
      if (objection instanceof Outage) this.job.pauseTarget(objection.pauseMs)
      if (objection instanceof Refusal) this.narrow(open, objection)
      else if (objection instanceof ErrorResponse) this.countError(open, objection)
      yield* this.settleRefused()
      if (objection === undefined && open.length === offered.length) return new Outage("the target has taken no record")
      return objection instanceof Outage ? objection : undefined
    })
  }

  private nextRecords(): ReadonlyArray<A> {
    const { classified, records } = this
    const size = this.options.sendsSingly === true ? 1 : this.search.size
    if (classified.size === 0 && size >= records.length) return records
    const next: Array<A> = []
    for (let at = this.leadingCount; at < records.length && next.length < size; at++) {
      if (!classified.has(records[at])) next.push(records[at])
    }
    return next
  }

  /** The target has refused these records as a whole. */
  private narrow(open: ReadonlyArray<A>, refusal: Refusal): void {
    if (open.length > 1) return this.search.suspect(open.length)
    for (const record of open) this.outcomes.refused(record, refusal)
    this.search.passed(1, true)
  }

  /** Gives up the records that have used all their attempts. They are searched for a bad one only if a record can have caused the error. */
  private countError(open: ReadonlyArray<A>, error: ErrorResponse): void {
    const { attemptsMax } = this.options
    if (attemptsMax === undefined) return
    const counts = this.errorCounts[error.mayBeAboutRecord ? "aboutRecord" : "other"]
    for (const record of open) counts.set(record, 1 + (counts.get(record) ?? 0))
    const exhausted = open.filter((record) => (counts.get(record) ?? 0) >= attemptsMax)
    if (exhausted.length === 0) return
    const refusal = new Refusal(error.message, error.detail)
    if (error.mayBeAboutRecord) {
      this.blamed = error
      return this.narrow(open, refusal)
    }
    for (const record of exhausted) this.outcomes.refused(record, refusal)
    this.search.passed(exhausted.length, false)
  }

  private settleRefused(): Effect.Effect<void, Outage> {
    if (this.refusals.size === 0) return Effect.void
    const settleOne = async ([record, refusal]: readonly [A, Refusal]) => {
      await this.outcomes.storeDeadLetter(record, refusal)
      if (this.refusals.delete(record)) this.settle([record])
    }
    return Effect.asVoid(attempt(() => Promise.all(Array.from(this.refusals, settleOne))))
  }

  /** Returns the records that were not classified before. A request that was given up can still report an outcome. */
  private classify(records: ReadonlyArray<A>): ReadonlyArray<A> {
    const fresh = records.filter((record) => !this.classified.has(record))
    for (const record of fresh) this.classified.add(record)
    return fresh
  }

  private settle(records: ReadonlyArray<A>): void {
    if (records.length === 0) return
    for (const record of records) this.settled.add(record)
    while (this.leadingCount < this.records.length && this.settled.has(this.records[this.leadingCount])) this.leadingCount++
    this.options.onSettled(records, this.leadingCount)
  }
}
