/**
 * One shard of a tenant's MQTT log: appends what is published here, and gives out everything that has committed, whoever appended it.
 *
 * Messages published here come from memory as their batch commits. What lies between them was appended by somebody else, and is read.
 *
 * Invariants
 * - Everything is given out in offset order, once; `dispatched` is one past the last.
 * - A crowd gets a message in steps, before `dispatched` passes it. A feed whose turn has not come thus never claims to be past the message.
 */
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import type { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { withinReserve } from "@effectmq/storage/shards/withinReserve"
import type * as Effect from "effect/Effect"
import { isLogged } from "../subscribers/Match.js"
import type { Route } from "../routing/core/Route.js"
import { makeSlicesOf } from "../scheduling/makeSlices.js"
import type { Crowd } from "../routing/core/Crowd.js"
import { CrowdPass, crowdStepsPerTurn, deliverIfDue } from "../delivery/CrowdPass.js"
import { appendMessage, appendReceived, readMessages } from "../messages/MessageRecord.js"
import type { PendingPublish } from "../routing/Publish.js"
import { ShardFollower } from "@effectmq/topics/ShardFollower"
import { ShardWriter } from "@effectmq/topics/ShardWriter"
import type { LogEntry, Match } from "../subscribers/Subscriber.js"
import type { Time } from "@effectmq/runtime/clock/Time"

export interface LogSourceReader {
  /** A message that was published here. */
  published(publish: PendingPublish): void
  /** A message that somebody else has appended. */
  appendedElsewhere(entry: LogEntry, route?: Route): void
  /** The route of such a message. The logged members of its crowd get the message before `appendedElsewhere` is called. */
  routeOf?(entry: LogEntry): Route | undefined
  /** Whether such a message has to stay in the log for now, because its live subscribers are too far behind. */
  mustWait?(entry: LogEntry, route: Route): boolean
}

/** Counts the uncommitted messages that other shard groups will read from the log. While there are any, appends must be synced. */
export interface ForwardedAppends {
  pending: number
}

/** A batch of ours, from its append until it is given out. */
interface OwnBatch {
  readonly baseOffset: number
  readonly publishes: ReadonlyArray<PendingPublish>
  isCommitted: boolean
  givenCount: number
}

/** A message of another writer that has been read and is not delivered yet. */
interface ForeignEntry extends LogEntry {
  /** The route that the pass for its crowd was made with. */
  route: Route | undefined
}

type Pass = CrowdPass<PendingPublish> | CrowdPass<ForeignEntry>

/** Many batches can commit during a pass, or together after a slow write. After this many messages, the next batch waits for another turn. */
const givenAtOnceMax = 1000
/** How often a message that must wait is offered again. */
const roomCheckMs = 10

export class LogSource {
  private readonly writer: ShardWriter<PendingPublish>
  private readonly follower: ShardFollower
  /** In offset order. */
  private readonly own: Array<OwnBatch> = []
  /** The rest of the last read, in offset order. It comes before `own`, and nothing more is read until it is given out. */
  private readonly foreign = new Fifo<ForeignEntry>()
  /** True while messages are given out, while a crowd gets some, or while the next one must wait. */
  private isGivingOut = false
  /** The crowds of the messages before this offset have got them. */
  private crowdsServedEnd = 0
  /** One past the last message of the latest pass, which may still be running. */
  private passEnd = 0
  private isTurnAwaited = false
  /** The messages that may still be given out before a turn is awaited. */
  private allowance = givenAtOnceMax
  /** Each message that is appended during that wait lets one more out, so the backlog cannot grow. */
  private appendedWhileWaiting = 0
  private readonly afterPass: Array<() => void> = []

  constructor(
    readonly source: number,
    readonly shard: Shard,
    private readonly time: Time,
    run: (effect: Effect.Effect<void>) => void,
    private readonly reader: LogSourceReader,
    private readonly forwarded: ForwardedAppends = { pending: 0 },
    private readonly slices = makeSlicesOf("messaging.log-source", time, crowdStepsPerTurn)
  ) {
    this.writer = new ShardWriter<PendingPublish>(
      withinReserve(shard),
      time,
      encodePublish,
      (publishes, _baseOffset, error) => this.committed(publishes, error),
      (publishes, baseOffset) => {
        if (baseOffset >= 0) this.own.push({ baseOffset, publishes, isCommitted: false, givenCount: 0 })
      }
    )
    this.follower = new ShardFollower(shard, time, run, shard.endOffset(), {
      limit: () =>
        this.foreign.size > 0
          ? this.follower.position
          : Math.min(this.own[0]?.baseOffset ?? Number.POSITIVE_INFINITY, shard.committedOffset()),
      take: (batches, from, until) => this.take(batches, from, until)
    })
  }

  get dispatched(): number {
    return this.foreign.size > 0 ? (this.foreign.peek() as ForeignEntry).offset : this.follower.position
  }

  get routed(): number {
    return Math.max(this.dispatched, this.passEnd)
  }

  /**
   * Calls back when a read that begins at `from` can be given to feeds: at once, unless it begins with a message that a crowd is getting.
   * `end` is where the committed messages begin that still wait for their turn.
   */
  whenReadable(from: number, callback: (end: number) => void): void {
    const call = () =>
      callback(this.foreign.size > 0 || this.own[0]?.isCommitted === true ? this.dispatched : Number.POSITIVE_INFINITY)
    if (this.isGivingOut && from >= this.dispatched) this.afterPass.push(call)
    else call()
  }

  append(publish: PendingPublish): void {
    if (isForwarded(publish)) this.forwarded.pending++
    if (this.isTurnAwaited) this.appendedWhileWaiting++
    else if (this.own.length === 0) this.allowance = givenAtOnceMax
    this.writer.append(publish)
  }

  /** Appends what has gathered in this tick. */
  flush(): void {
    this.writer.flush()
  }

  /** Nothing more is given out of what others append. */
  stop(): void {
    this.follower.stop()
  }

  private committed(publishes: ReadonlyArray<PendingPublish>, error: StorageError | undefined): void {
    if (this.forwarded.pending > 0) for (const publish of publishes) if (isForwarded(publish)) this.forwarded.pending--
    const index = this.own.findIndex((batch) => batch.publishes === publishes)
    if (error !== undefined) {
      if (index >= 0) this.own.splice(index, 1)
      for (const publish of publishes) publish.done(error)
      return
    }
    const batch = this.own[index]
    if (batch === undefined) {
      // The shard gave it no offsets and yet says that it is stored: its word is what publishers are told.
      for (const publish of publishes) publish.done(undefined)
      return
    }
    batch.isCommitted = true
    this.giveOut()
  }

  /** Gives out the batches of ours that follow what was given out. */
  private giveOut(): void {
    if (this.isGivingOut) return
    this.isGivingOut = true
    let pass: Pass | undefined
    try {
      for (pass = this.giveOutUntilCrowd(); this.afterPass.length > 0; pass = this.giveOutUntilCrowd()) this.afterPass.shift()?.()
    } finally {
      this.isGivingOut = false
    }
    if (pass === undefined && this.foreign.size === 0) return this.follower.wake()
    this.isGivingOut = true
    if (pass === undefined) return void this.time.after(roomCheckMs, () => this.resume())
    const end = (pass.items.at(-1) as LogEntry).offset + 1
    this.passEnd = end
    pass.run(this.slices, () => {
      this.crowdsServedEnd = end
      this.resume()
    })
  }

  private resume(): void {
    this.isGivingOut = false
    this.giveOut()
  }

  /** Returns the pass that has to come before the next message can be given out. The caller may discard it and ask again. */
  private giveOutUntilCrowd(): Pass | undefined {
    const foreignPass = this.foreign.size > 0 ? this.giveOutForeign() : undefined
    if (this.foreign.size > 0) return foreignPass
    const { own, follower, source } = this
    for (let batch = own[0]; batch?.isCommitted === true && batch.baseOffset <= follower.position; batch = own[0]) {
      if (this.allowance <= 0) return void this.giveOutNextTurn()
      const { baseOffset, publishes } = batch
      while (batch.givenCount < publishes.length) {
        const publish = publishes[batch.givenCount] as PendingPublish
        const offset = baseOffset + batch.givenCount
        if (publish.partialRoute !== undefined && offset >= this.crowdsServedEnd) this.findReaders(publish, offset)
        const { crowd } = publish.route
        if (crowd !== undefined && crowd.loggedCount > 0 && offset >= this.crowdsServedEnd) return this.passFrom(offset, crowd)
        batch.givenCount++
        this.allowance--
        publish.source = source
        publish.offset = offset
        follower.position = Math.max(follower.position, offset + 1)
        this.reader.published(publish)
      }
      own.shift()
    }
    return undefined
  }

  /** Subscribers may have been rebuilt since the message was published. */
  private findReaders(publish: PendingPublish, offset: number): void {
    const { source } = this
    const { crowd, direct } = this.reader.routeOf?.({ message: publish.message, source, offset }) ?? publish.route
    publish.route = {
      ...publish.route,
      crowd,
      logged: direct.flatMap((match) => publish.partialRoute?.loggedMatchOf(match, offset) ?? [])
    }
  }

  private giveOutForeign(): CrowdPass<ForeignEntry> | undefined {
    const { foreign, reader } = this
    for (let entry = foreign.peek(); entry !== undefined; entry = foreign.peek()) {
      const isServed = entry.offset < this.crowdsServedEnd
      const route = isServed ? entry.route : reader.routeOf?.(entry)
      if (!isServed && route !== undefined && reader.mustWait?.(entry, route) === true) return undefined
      if (!isServed && route?.crowd !== undefined && route.crowd.loggedCount > 0) return this.foreignPass(route.crowd)
      foreign.shift()
      reader.appendedElsewhere(entry, route)
    }
    return undefined
  }

  private foreignPass(crowd: Crowd): CrowdPass<ForeignEntry> {
    const pass = new CrowdPass<ForeignEntry>(crowd, deliverIfDue)
    for (const entry of this.foreign.values()) {
      const route = this.reader.routeOf?.(entry)
      if (!pass.add(entry, route?.crowd)) break
      entry.route = route
    }
    return pass
  }

  private giveOutNextTurn(): void {
    if (this.isTurnAwaited) return
    this.isTurnAwaited = true
    this.time.afterTick(() => {
      this.isTurnAwaited = false
      this.allowance = givenAtOnceMax + this.appendedWhileWaiting
      this.appendedWhileWaiting = 0
      this.giveOut()
    })
  }

  /** Takes the committed messages from the offset on, for as long as they follow each other and are for the same crowd. */
  private passFrom(firstOffset: number, crowd: Crowd): CrowdPass<PendingPublish> {
    const pass = new CrowdPass<PendingPublish>(crowd, deliverIfLogged)
    for (const { baseOffset, givenCount, isCommitted, publishes } of this.own) {
      if (!isCommitted || baseOffset + givenCount !== firstOffset + pass.items.length) break
      for (let index = givenCount; index < publishes.length; index++) {
        const publish = publishes[index] as PendingPublish
        if (publish.partialRoute !== undefined && pass.items.length > 0) this.findReaders(publish, baseOffset + index)
        if (!pass.add(publish, publish.route.crowd)) return pass
        publish.source = this.source
        publish.offset = baseOffset + index
      }
    }
    return pass
  }

  private take(batches: ReadonlyArray<Uint8Array>, from: number, until: number): void {
    const { source } = this
    for (const batch of batches) {
      readMessages(batch, undefined, (message, offset) => {
        if (offset >= from && offset < until) this.foreign.push({ message, source, offset, route: undefined })
      })
    }
    this.giveOut()
  }
}

const deliverIfLogged = (publish: PendingPublish, match: Match): void => {
  const logged = publish.partialRoute === undefined ? match : publish.partialRoute.loggedMatchOf(match, publish.offset)
  if (logged !== undefined && isLogged(logged)) logged.subscriber.deliverLogged(publish, logged)
}

const isForwarded = ({ destinations }: PendingPublish): boolean => destinations !== undefined && destinations.groupIds.length > 0

const encodePublish = (builder: RecordBatchBuilder, { destinations, message, route }: PendingPublish): void =>
  route.isReceived
    ? appendReceived(builder, message)
    : appendMessage(builder, message, undefined, undefined, destinations?.headers)
