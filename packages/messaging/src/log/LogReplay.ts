/**
 * Reads one source of the log again for all feeds that are behind in it, together: what a thousand sessions that return at once cost is
 * their messages and a few passes over the log, not a pass each.
 *
 * It goes like a lift: up from the lowest position that a feed waits at, a piece a tick, taking along whoever waits on the way; then
 * from the lowest again.
 *
 * Invariant: a feed is *aboard* a piece if it waited at or behind its beginning when it was asked for. Only then does it get entries of
 * the piece: no other was looked for.
 */
import { inTurnWithRoom } from "@effectmq/runtime/scheduler/turns"
import { noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import type { Pace } from "@effectmq/runtime/memory/Pace"
import type { Arrivals } from "./Arrivals.js"
import type { LogEntry, Subscriber } from "../subscribers/Subscriber.js"
import type { Time } from "@effectmq/runtime/clock/Time"

/** A feed that is behind. */
export interface ReplayRider {
  /** Set while a piece that it takes part in is read and given out. */
  isAboard: boolean
  /** Its reader, if that can be a member of crowds. */
  readonly crowdMember?: Subscriber | undefined
  /** The next offset it wants. */
  position(source: number): number
  /** Retention took so many offsets before they were read. */
  skipped(count: number): void
  /** It has got everything before `until`; answers whether it goes on. */
  replayed(source: number, until: number): boolean
}

export interface ReplaySource {
  read(
    source: number,
    from: number,
    bytesMax: number,
    wants: (topic: string) => boolean,
    callback: (entries: ReadonlyArray<LogEntry>, nextOffset: number, lostCount: number) => void,
    isSearched: boolean
  ): void
  /** Whether somebody who is aboard may want messages of the topic. */
  wants(topic: string): boolean
  /** Gives the entries out, to those who are aboard. */
  giveOut(entries: ReadonlyArray<LogEntry>): void
  /** How many of the entries are for a crowd, and so perhaps for every rider. */
  crowdedCount?(entries: ReadonlyArray<LogEntry>): number
}

/** Bytes of log that are read and given out in one tick. */
const pieceBytesMax = 256 * 1024
/** Where at least one in so many messages is wanted, looking for them in the index costs more than reading them all. */
const denseEvery = 8
/** With so many riders each message of a dense piece may be a write to another socket: pieces are smaller then. */
const ridersMany = 256
const crowdedBytesMax = 64 * 1024
/** A piece with entries for a crowd is given to so many riders in one tick, and with so many deliveries. It is read again for the others. */
const crowdRidersMax = 500
const crowdDeliveriesMax = 20_000

export class LogReplay {
  private readonly riders = new Set<ReplayRider>()
  private moving = false
  /** Where the last piece ended. */
  private reached = 0
  private isDense = false
  /** `arrivals.count` as the last piece was planned. */
  private arrivedCount = 0
  private membersAboard: ReadonlyArray<Subscriber> | undefined = undefined

  constructor(
    private readonly source: number,
    private readonly log: ReplaySource,
    private readonly time: Time,
    private readonly arrivals?: Arrivals,
    private readonly intake: Pace = noBudget.intake
  ) {}

  join(rider: ReplayRider): void {
    this.riders.add(rider)
    this.move()
  }

  leave(rider: ReplayRider): void {
    this.riders.delete(rider)
    rider.isAboard = false
  }

  /** The riders of the piece that is being given out that can be members of crowds. They are far fewer than the members of a crowd. */
  crowdMembers(): ReadonlyArray<Subscriber> {
    return (this.membersAboard ??= [...this.riders].flatMap(({ crowdMember, isAboard }) =>
      isAboard && crowdMember !== undefined ? [crowdMember] : []
    ))
  }

  /** Returns whether riders that need the piece had to be left behind. */
  private limitRiders(crowdedCount: number, nextOffset: number): boolean {
    let room = Math.min(crowdRidersMax, Math.ceil(crowdDeliveriesMax / crowdedCount))
    for (const rider of this.riders) {
      if (rider.isAboard && rider.crowdMember !== undefined)
        rider.isAboard = rider.position(this.source) < nextOffset && --room >= 0
    }
    return room < 0
  }

  private move(): void {
    if (this.moving || this.riders.size === 0) return
    this.moving = true
    const { arrivals } = this
    const next = () => this.intake.run(() => this.nextPiece())
    if (arrivals?.isFleet === true && arrivals.count !== this.arrivedCount) arrivals.rest(next)
    else inTurnWithRoom("messaging.log-replay", next, this.time)
    this.arrivedCount = arrivals?.count ?? 0
  }

  private nextPiece(): void {
    const { source, riders, log } = this
    const from = this.nextStop()
    if (from === undefined) {
      this.moving = false
      return
    }
    for (const rider of riders) rider.isAboard = rider.position(source) >= from
    log.read(
      source,
      from,
      this.isDense && riders.size >= ridersMany ? crowdedBytesMax : pieceBytesMax,
      (topic) => log.wants(topic),
      (entries, nextOffset, lostCount) => {
        const crowdedCount = log.crowdedCount?.(entries) ?? 0
        const isReadAgain = crowdedCount > 0 && this.limitRiders(crowdedCount, nextOffset)
        for (const rider of lostCount === 0 ? [] : riders) {
          if (rider.isAboard) rider.skipped(Math.max(0, from + lostCount - rider.position(source)))
        }
        for (const { message } of entries) this.intake.take(message.sizeBytes)
        log.giveOut(entries)
        this.membersAboard = undefined
        this.reached = Math.max(from, nextOffset)
        this.isDense = entries.length * denseEvery >= this.reached - from
        for (const rider of [...riders]) {
          if (!rider.isAboard) continue
          rider.isAboard = false
          if (!rider.replayed(source, this.reached)) riders.delete(rider)
        }
        if (isReadAgain) this.reached = from
        this.moving = false
        this.move()
      },
      !this.isDense
    )
  }

  /** The lowest position that is not behind where it is now; without one, the lowest of all. */
  private nextStop(): number | undefined {
    let lowest: number | undefined
    let next: number | undefined
    for (const rider of this.riders) {
      const position = rider.position(this.source)
      if (lowest === undefined || position < lowest) lowest = position
      if (position >= this.reached && (next === undefined || position < next)) next = position
    }
    return next ?? lowest
  }
}
