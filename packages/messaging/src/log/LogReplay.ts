/**
 * Reads one source of the log again for all feeds that are behind in it, together: what a thousand sessions that return at once cost is
 * their messages and a few passes over the log, not a pass each.
 *
 * It goes like a lift: up from the lowest position that a feed waits at, a piece a tick, taking along whoever waits on the way; then
 * from the lowest again. A piece ends with the last entry that the feeds near its beginning have missed, so a feed with a sparse backlog
 * reads little more than its own entries.
 *
 * Invariant: a feed is *aboard* a piece if it waited at or behind its beginning when it was asked for. Only then does it get entries of
 * the piece: no other was looked for.
 */
import { inTurnWithRoom } from "@effectmq/runtime/scheduler/turns"
import { noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import type { Pace } from "@effectmq/runtime/memory/Pace"
import type { Arrivals } from "./Arrivals.js"
import { gapOffsetsMin } from "./BacklogGaps.js"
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
  /** Where it can stop reading, if the read must cover all that it wants before `horizon`. That may be past the horizon. */
  wantedEnd(source: number, horizon: number): number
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
    isSearched: boolean,
    endOf: () => number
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
/** A piece with fewer offsets is short. It is read without the index, and connecting clients hardly notice it. */
const longOffsetsMin = 1024
/** A guess, from which the bytes to read for a short piece follow. If it is too low, the next read has the full size. */
const recordBytes = 256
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
  /** The next piece begins here or later, unless no rider waits there. */
  private reached = 0
  /** The last read ended before its riders had all that they wanted of it. */
  private wasCut = false
  private isDense = false
  /** `arrivals.count` when the replay last had the choice to rest. */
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
    this.move(true)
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

  /** A fleet that is connecting goes before long pieces, and before each pass, which its members then share. */
  private move(mayRest: boolean): void {
    if (this.moving || this.riders.size === 0) return
    this.moving = true
    const { arrivals } = this
    const next = () => this.intake.run(() => this.nextPiece())
    if (mayRest && arrivals?.isFleet === true && arrivals.count !== this.arrivedCount) arrivals.rest(next)
    else inTurnWithRoom("messaging.log-replay", next, this.time)
    if (mayRest) this.arrivedCount = arrivals?.count ?? 0
  }

  private nextPiece(): void {
    const { source, riders, log } = this
    const from = this.nextStop()
    if (from === undefined) {
      this.moving = false
      return
    }
    for (const rider of riders) rider.isAboard = rider.position(source) >= from
    // Each piece visits all riders, so more riders make it worth reading further.
    const horizon = from + gapOffsetsMin + riders.size
    let end = this.wantedEnd(from, horizon)
    const isLong = end - from >= longOffsetsMin
    const bytesMax = this.isDense && riders.size >= ridersMany ? crowdedBytesMax : pieceBytesMax
    log.read(
      source,
      from,
      isLong || this.wasCut ? bytesMax : Math.min(bytesMax, (Math.max(end, horizon) - from) * recordBytes),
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
        const until = Math.max(from, nextOffset)
        this.wasCut = until < end
        this.isDense = entries.length * denseEvery >= until - from
        for (const rider of [...riders]) {
          if (!rider.isAboard) continue
          rider.isAboard = false
          if (!rider.replayed(source, until)) riders.delete(rider)
        }
        this.reached = isReadAgain ? from : this.wasCut ? until : Math.max(until, horizon)
        this.moving = false
        const isPassOver = (this.nextStop() ?? 0) < this.reached
        this.move(isLong || this.wasCut || isReadAgain || isPassOver)
      },
      isLong && !this.isDense,
      // Riders may have missed more in the meantime. They could never catch up with a busy log if that were left to the next piece.
      () => (end = this.wantedEnd(from, horizon))
    )
  }

  /** The end of the piece that serves the riders which wait before the horizon. */
  private wantedEnd(from: number, horizon: number): number {
    const { source } = this
    let end = from
    for (const rider of this.riders) {
      if (rider.isAboard && rider.position(source) < horizon) end = Math.max(end, rider.wantedEnd(source, horizon))
    }
    return end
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
