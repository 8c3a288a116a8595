/**
 * Keeps the node's clock in agreement with the cluster. Heartbeats bring the readings of the voters' clocks to the leader, and their answers
 * bring the agreed time back. Only voters count: there is a majority of them whenever there is a leader, and the further processes of a
 * node, which share its clock, are observers.
 */
import { repeatOnTicks } from "@effectmq/runtime/clock/Ticks"
import type { AgreedClock } from "@effectmq/runtime/clock/AgreedClock"
import { agreementOf, type TimeBounds, toleranceMs } from "@effectmq/runtime/clock/Agreement"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import { uptimeMsNow } from "./uptime.js"

export interface Voting {
  /** The ids of the voters, as far as this node knows them. */
  voters(): ReadonlyArray<number>
  isLeader(): boolean
}

const reviewMs = 250
/** An older reading does not count, since that clock may have been corrected. */
const readingAgeMsMax = 10_000
/** A node that starts waits no longer than this for the agreed time. */
const waitMsMax = 2_000
const waitStepMs = 20

/** A node sends its next heartbeat sooner than this only if the previous one was answered. */
const answeredWithinMs = 1_000

interface Reading {
  readonly clockMs: number
  /** The uptime at which it arrived. */
  readonly atMs: number
}

export class TimeKeeper {
  private readonly readingsByNode = new Map<number, Reading>()
  private readonly latestByNode = new Map<number, Reading>()

  constructor(
    private readonly clock: AgreedClock,
    private readonly nodeId: number,
    private readonly voting: Voting,
    private readonly hostClock: Clock.Clock
  ) {}

  /** Takes the reading in a heartbeat. Returns the time for the answer, or null if this node has none to tell. */
  exchange(nodeId: number, clockMs: number | undefined): TimeBounds | null {
    if (!this.voting.isLeader()) return null
    if (clockMs !== undefined && this.voting.voters().includes(nodeId)) this.take(nodeId, { clockMs, atMs: uptimeMsNow() })
    // Later readings wait for the next review: after a stall, the first heartbeats to arrive are outdated.
    if (!this.clock.isKnown) this.review()
    return this.clock.bounds() ?? null
  }

  /** Takes the leader's answer to a heartbeat that was sent at the uptime `askedAtMs`. */
  answered(time: TimeBounds | null, askedAtMs: number): void {
    if (time !== null && uptimeMsNow() - askedAtMs < toleranceMs / 2) this.clock.follow(time)
  }

  review(): void {
    const voters = this.voting.voters()
    const agreed = voters.length > 1 && this.voting.isLeader() ? this.agreement(voters) : undefined
    if (agreed !== undefined) this.clock.follow(agreed)
    else if (voters.length === 1 && voters[0] === this.nodeId) this.clock.followHost()
    else this.clock.review()
  }

  /** Waits briefly until the time is known, so that the node's first timestamps are not those of a wrong clock. */
  readonly awaitTime: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    this.review()
    for (let waitedMs = 0; !this.clock.isKnown && waitedMs < waitMsMax; waitedMs += waitStepMs)
      yield* Effect.promise(() => new Promise((resolve) => setTimeout(resolve, waitStepMs)))
  })

  /**
   * A heartbeat that was delayed looks like a clock that is behind, and a starved leader delays those of all nodes. So a reading that is
   * behind the agreed time counts only when the next heartbeat shows that it arrived promptly.
   */
  private take(nodeId: number, reading: Reading): void {
    const previous = this.latestByNode.get(nodeId)
    this.latestByNode.set(nodeId, reading)
    const isBehind = reading.clockMs < (this.clock.carriedMs ?? 0) - toleranceMs / 2
    if (!isBehind) this.readingsByNode.set(nodeId, reading)
    else if (previous !== undefined && Math.abs(reading.clockMs - previous.clockMs) < answeredWithinMs)
      this.readingsByNode.set(nodeId, previous)
  }

  private agreement(voters: ReadonlyArray<number>): TimeBounds | undefined {
    const atMs = uptimeMsNow()
    this.readingsByNode.set(this.nodeId, { clockMs: this.hostClock.currentTimeMillisUnsafe(), atMs })
    const readings: Array<number> = []
    for (const [nodeId, reading] of this.readingsByNode) {
      const ageMs = atMs - reading.atMs
      if (ageMs <= readingAgeMsMax && voters.includes(nodeId)) readings.push(reading.clockMs + ageMs)
      else this.readingsByNode.delete(nodeId)
    }
    return agreementOf(readings, voters.length, this.clock.carriedMs)
  }
}

const notVoting: Voting = { voters: () => [], isLeader: () => false }

export const keepTime = (
  clock: AgreedClock,
  nodeId: number,
  voting: Voting = notVoting
): Effect.Effect<TimeKeeper, never, Scope> =>
  Effect.gen(function* () {
    yield* Effect.acquireRelease(
      Effect.sync(() => clock.use()),
      (release) => Effect.sync(release)
    )
    const keeper = new TimeKeeper(clock, nodeId, voting, yield* Clock.Clock)
    keeper.review()
    yield* repeatOnTicks(reviewMs, () => keeper.review())
    return keeper
  })
