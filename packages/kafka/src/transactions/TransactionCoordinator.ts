/**
 * Runs the decider for the transactional ids of one tenant in one shard group, and has prepared outcomes delivered.
 *
 * Invariants
 * - A command is decided on the newest state, and answered when that is durable. If its write fails, the id returns to its durable state.
 * - A final answer of the decider follows a write or a proof of ownership. A coordinator that is cut off may have a successor with a newer state.
 * - Only a durable outcome is delivered, and it is delivered until every participant has it, also after a restart.
 * - A command that finds the previous transaction still ending waits for that, since clients would back off for far longer.
 */
import type { Ownership } from "@effectmq/cluster/ownership/Ownership"
import type { Time } from "@effectmq/runtime/clock/Time"
import { runInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { postponedMs } from "@effectmq/runtime/clock/NodeClock"
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import type { TransactionOptions } from "../options/TransactionOptions.js"
import type { CoordinatorLog } from "../groups/CoordinatorLog.js"
import { limits } from "../limits.js"
import { type Command, decide, isOverdue, type Refusal } from "./core/decide.js"
import { isLive, isPrepared, type Transaction } from "./core/Transaction.js"
import { decodeTransaction, encodeKey, encodeTransaction } from "./core/TransactionRecords.js"

/** The state after the command, or why it was refused, named as the error code. */
export type Reply = Transaction | Refusal | "notCoordinator" | "coordinatorNotAvailable" | "policyViolation" | "invalidRequest"

export interface CoordinatorHost {
  readonly memory: Allowance
  readonly time: Time
  readonly ownership: Pick<Ownership, "confirm">
  options(): TransactionOptions
  /** undefined where none can be had now. */
  newProducerId(done: (producerId: number | undefined) => void): void
  /** Calls back once every participant has stored the outcome. */
  deliver(transactionalId: string, prepared: Transaction, done: () => void): void
  timedOut(transactionalId: string): void
}

interface Request {
  readonly command: Command
  /** Of the client's connection; later connections have higher ones. -1: another node or the coordinator itself asks. */
  readonly connectionId: number
  readonly reply: (reply: Reply) => void
  spareProducerId?: number | undefined
}

interface Stored {
  readonly state: Transaction | undefined
  readonly sizeBytes: number
}

class Entry {
  newest: Stored = absent
  durable: Stored = absent
  /** Those who wait for the newest write; undefined when it has ended. */
  waiting: Array<(isStored: boolean) => void> | undefined = undefined
  /** Those who wait for the prepared outcome to be delivered. */
  readonly blocked = new Set<() => void>()
  isDelivering = false
  /** The newest connection whose command was accepted. */
  connectionId = -1

  constructor(readonly id: string) {}
}

const absent: Stored = { state: undefined, sizeBytes: 0 }
const sweepMs = 1000
const expiryMs = 60_000
const idsPerStep = 32
const blockedMsMax = 1000

/** What it takes in memory, about. */
const storedOf = (id: string, state: Transaction, value: Uint8Array): Stored => ({
  state,
  sizeBytes: 512 + id.length + 2 * value.length + 128 * state.participants.size
})

/** Whether the answer tells a producer that its transaction has ended, or that it cannot continue. */
const isFinal = ({ kind }: Command, refusal: Refusal | undefined): boolean =>
  refusal === undefined ? kind === "end" : refusal !== "concurrentTransactions"

export class TransactionCoordinator {
  private readonly entriesById = new Map<string, Entry>()
  private readonly live = new Set<Entry>()
  private sizeBytes = 0
  private expiredMs = 0
  private isClosed = false
  private stopSweeping: (() => void) | undefined

  constructor(
    private readonly log: CoordinatorLog,
    private readonly host: CoordinatorHost
  ) {}

  get openCount(): number {
    return this.live.size
  }

  /** A record of the log, before `start`. */
  restore(id: string, value: Uint8Array | undefined): void {
    const entry = this.entriesById.get(id) ?? new Entry(id)
    entry.durable = value === undefined ? absent : storedOf(id, decodeTransaction(value), value)
    this.setNewest(entry, entry.durable)
    if (value === undefined) this.entriesById.delete(id)
  }

  /** Goes on with what the log left unfinished. */
  start(): void {
    runInSteps("kafka.transaction-coordinator", this.sweep())
  }

  /** Those who wait are sent to the next coordinator. */
  close(): void {
    this.isClosed = true
    this.stopSweeping?.()
    for (const entry of this.entriesById.values()) {
      for (const waiter of entry.waiting?.splice(0) ?? []) waiter(false)
      this.unblock(entry)
    }
  }

  /** As it is durable. */
  get(id: string): Transaction | undefined {
    return this.entriesById.get(id)?.durable.state
  }

  *all(): IterableIterator<readonly [string, Transaction]> {
    for (const { durable, id } of this.entriesById.values()) if (durable.state !== undefined) yield [id, durable.state]
  }

  /** Removes the ids that have no open transaction now, unless they are used again before their step. */
  forgetIdle(): void {
    const entries = [...this.entriesById.values()]
    const states = entries.map(({ newest }) => newest)
    runInSteps("kafka.transaction-coordinator", this.forget(entries, states))
  }

  submit(id: string, command: Command, connectionId: number, reply: (reply: Reply) => void): void {
    this.run(id, { command, connectionId, reply }, true)
  }

  private run(id: string, request: Request, mayWait: boolean): void {
    const { command, connectionId, reply, spareProducerId } = request
    if (this.isClosed) return reply("notCoordinator")
    const entry = this.entriesById.get(id) ?? new Entry(id)
    // With protocol 1 nothing in an EndTxn says which transaction it ends. One that comes by a connection that the client has given up for
    // a newer one may be meant for the transaction before [KAFKA-17754].
    if (command.kind === "end" && command.protocol === 1 && connectionId < entry.connectionId) return reply("notCoordinator")
    const decision = decide(entry.newest.state, command, { nowMs: Math.round(this.host.time.nowMs()), spareProducerId })
    if (decision === "needsProducerId") {
      return this.host.newProducerId((producerId) => {
        request.spareProducerId = producerId
        if (producerId === undefined) reply("coordinatorNotAvailable")
        else this.run(id, request, mayWait)
      })
    }
    const { next, refusal } = decision
    if (next !== undefined) {
      const value = encodeTransaction(next)
      const stored = storedOf(id, next, value)
      if (!this.allows(entry, command, stored)) return reply("policyViolation")
      if (next.producer.producerId === spareProducerId) request.spareProducerId = undefined
      this.write(entry, stored, value)
    }
    if (refusal === "concurrentTransactions" && mayWait) return this.block(entry, request)
    if (refusal === undefined) entry.connectionId = Math.max(entry.connectionId, connectionId)
    const result = refusal ?? entry.newest.state ?? "invalidProducerIdMapping"
    const answer = (isCertain: boolean) =>
      reply(isCertain ? result : this.isClosed ? "notCoordinator" : "coordinatorNotAvailable")
    const needsProof = next === undefined && isFinal(command, refusal)
    const whenStored = (isStored: boolean) =>
      isStored && needsProof ? this.host.ownership.confirm((error) => answer(error === undefined)) : answer(isStored)
    if (entry.waiting === undefined) whenStored(true)
    else entry.waiting.push(whenStored)
  }

  /** Only growth is refused: a transaction can always end. */
  private allows({ newest }: Entry, { kind }: Command, next: Stored): boolean {
    const { bytesMax = limits.transactionsBytesMax, idsMax, openMax } = this.host.options()
    if (newest.state === undefined ? this.entriesById.size >= idsMax : kind !== "add") return newest.state !== undefined
    if (kind === "add" && !isLive(newest.state) && this.live.size >= openMax) return false
    const totalBytes = this.sizeBytes + next.sizeBytes - newest.sizeBytes
    return next.sizeBytes <= limits.transactionBytesMax && totalBytes <= this.host.memory.capped(bytesMax)
  }

  private setNewest(entry: Entry, stored: Stored): void {
    this.sizeBytes += stored.sizeBytes - entry.newest.sizeBytes
    entry.newest = stored
    this.entriesById.set(entry.id, entry)
    if (isLive(stored.state)) this.live.add(entry)
    else this.live.delete(entry)
  }

  private write(entry: Entry, stored: Stored, value: Buffer | undefined): void {
    const waiting: Entry["waiting"] = []
    entry.waiting = waiting
    this.setNewest(entry, stored)
    this.log.write([[encodeKey({ kind: "transaction", transactionalId: entry.id }), value]], (error) => {
      if (this.isClosed) {
        for (const waiter of waiting.splice(0)) waiter(false)
        return
      }
      if (error === undefined) entry.durable = stored
      if (entry.waiting === waiting) {
        entry.waiting = undefined
        this.setNewest(entry, entry.durable)
        if (entry.durable.state === undefined) this.entriesById.delete(entry.id)
      }
      // After a failure the next sweep retries, so that a full disk does not cause a tight loop.
      if (error === undefined) this.deliver(entry)
      for (const waiter of waiting.splice(0)) waiter(error === undefined)
    })
  }

  private deliver(entry: Entry): void {
    const { state } = entry.durable
    if (state === undefined || !isPrepared(state) || entry.isDelivering || entry.newest !== entry.durable) return
    entry.isDelivering = true
    this.host.deliver(entry.id, state, () => {
      entry.isDelivering = false
      this.submit(entry.id, { kind: "complete" }, -1, () => {})
      this.unblock(entry)
    })
  }

  private block(entry: Entry, request: Request): void {
    const retry = () => {
      stop()
      if (entry.blocked.delete(retry)) this.run(entry.id, request, false)
    }
    const stop = this.host.time.after(blockedMsMax, retry)
    entry.blocked.add(retry)
  }

  private unblock({ blocked }: Entry): void {
    for (const retry of [...blocked]) retry()
  }

  /** All ids can be due at once, as after an outage. Each is judged by its state and the clock at the time of its own step. */
  private *sweep(): Generator<void> {
    const { time } = this.host
    for (const entry of [...this.live]) {
      if (this.isClosed) return
      this.deliver(entry)
      yield this.timeOutIfOverdue(entry)
    }
    if (Math.abs(time.nowMs() - this.expiredMs) >= Math.min(expiryMs, this.host.options().idRetentionMs)) {
      this.expiredMs = time.nowMs()
      yield* this.expireIds()
    }
    if (!this.isClosed) this.stopSweeping = time.after(sweepMs, () => runInSteps("kafka.transaction-coordinator", this.sweep()))
  }

  private timeOutIfOverdue({ id, newest: { state } }: Entry): void {
    if (state === undefined || !isOverdue(state, this.host.time.nowMs() - postponedMs(state.startedMs))) return
    this.submit(id, { kind: "timeOut" }, -1, (reply) => {
      if (typeof reply !== "string") this.host.timedOut(id)
    })
  }

  private *forget(entries: ReadonlyArray<Entry>, states: ReadonlyArray<Stored>): Generator<void> {
    for (const [at, entry] of entries.entries()) {
      if (this.isClosed) return
      const { state } = entry.newest
      if (entry.newest === states[at] && state !== undefined && !isLive(state)) this.write(entry, absent, undefined)
      yield
    }
  }

  private *expireIds(): Generator<void> {
    const entries = this.entriesById.values()
    while (!this.isClosed) {
      const oldestMs = this.host.time.nowMs() - postponedMs() - this.host.options().idRetentionMs
      for (let count = 0; count < idsPerStep; count++) {
        const next = entries.next()
        if (next.done === true) return
        const { state } = next.value.newest
        if (state !== undefined && !isLive(state) && state.updatedMs <= oldestMs) this.write(next.value, absent, undefined)
      }
      yield
    }
  }
}
