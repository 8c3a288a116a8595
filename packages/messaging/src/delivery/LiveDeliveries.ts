/**
 * Delivers messages to the subscribers that get them without the log. That happens at once, unless the message is for a crowd.
 *
 * Invariants
 * - A message does not overtake a waiting one of the same publisher or of the same topic.
 * - Publishers that fill the queue are paused. If other sources fill it all the same, new messages of QoS 0 are dropped.
 * - A message of QoS 1 or 2 is dropped only if it expires, and the queue is worked off only in slices. So `deliver` accepts such a message
 *   even if the queue is full, and its source must bound it: by asking `hasNoRoomFor` first, or by a window of unacknowledged messages.
 */
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import { isLogged, isWithheld } from "../subscribers/Match.js"
import type { Route } from "../routing/core/Route.js"
import type { Slices } from "../scheduling/Slices.js"
import type { Message } from "../messages/Message.js"
import type { SpaceCounters } from "../limits/SpaceCounters.js"
import type { Match, OpenPublish } from "../subscribers/Subscriber.js"
import type { Time } from "@effectmq/runtime/clock/Time"
import { addTo } from "../collections/addTo.js"
import type { BroadcastLimits } from "../limits/BufferLimits.js"
import { Crowd } from "../routing/core/Crowd.js"
import { CrowdPass } from "./CrowdPass.js"
import type { CrowdSnapshots, SnapshotHold } from "./CrowdSnapshots.js"

export interface Congestion {
  isCongested(): boolean
}

interface Waiting {
  readonly message: Message
  readonly crowd: Crowd
  readonly snapshot: SnapshotHold
  /** Whether the members that get QoS 1 and 2 by way of the log get this message too. */
  readonly isForAll: boolean
  /** False also if the message had no time left when it came, as with an interval of 0. It is treated as if it had not waited. */
  readonly canExpire: boolean
  readonly sizeBytes: number
  publish: OpenPublish | undefined
  isDelivered: boolean
}

/** An estimate of the memory of a waiting message beyond its `sizeBytes` and its crowd. */
const waitingBytes = 512
/**
 * A full queue has room again at this share of its limit. A refused client of MQTT 3 sends all its unacknowledged messages again. With room for
 * only a few of them, it would be refused again each time, and its repeats would keep the queue full.
 */
const roomShare = 0.75

export type Publication = Pick<Message, "publisher" | "qos" | "topic">

export class LiveDeliveries {
  isFull = false
  private readonly queue = new Fifo<Waiting>()
  private sizeBytes = 0
  private readonly countsByTopic = new LargeMap<string, number>()
  private readonly countsByPublisher = new LargeMap<string, number>()
  /** The message that was queued last, as it was given. */
  private last: { readonly given: Message; readonly waiting: Waiting } | undefined = undefined
  private pass: CrowdPass<Waiting> | undefined = undefined

  constructor(
    private readonly slices: Slices,
    private readonly time: Pick<Time, "nowMs">,
    private readonly counters: SpaceCounters,
    private readonly noteCongested: (publisher: string, queue: Congestion) => void,
    private readonly snapshots: CrowdSnapshots,
    private readonly limits: () => BroadcastLimits,
    private readonly memory: Allowance
  ) {}

  /** Returns the number of receivers. `isForAll` is for QoS 0, which also the logged subscribers get this way. */
  deliver(message: Message, route: Route, isForAll: boolean): number {
    const matches = isForAll ? route.direct : route.live
    if (route.crowd === undefined && (this.sizeBytes === 0 || !this.wouldOvertake(message))) return this.now(message, matches)
    const outsiders = matches.filter(({ subscriber }) => subscriber.crowdKey === undefined)
    const members = matches.filter((match) => match.subscriber.crowdKey !== undefined && !isWithheld(match, message))
    const crowd = route.crowd ?? Crowd.of([], members)
    const memberCount = crowd.liveCount + (isForAll ? crowd.loggedCount : 0)
    const outsiderCount = this.now(message, outsiders)
    if (memberCount === 0) return outsiderCount
    const { bytesMax, qos0BytesMax } = this.limits()
    // A flood of QoS 0 must not keep the queue full.
    if (message.qos === 0 && this.sizeBytes >= this.memory.capped(Math.min(qos0BytesMax, bytesMax / 2))) this.drop()
    else this.enqueue(message, this.snapshots.limit(message.topic, crowd), isForAll)
    return memberCount + outsiderCount
  }

  /** Whether the queue is full, and the message has QoS 1 or 2 and would join it. */
  hasNoRoomFor(message: Publication, { crowd, live }: Route): boolean {
    if (!this.isFull || message.qos === 0) return false
    if (crowd !== undefined) return crowd.liveCount > 0
    return this.wouldOvertake(message) && live.some(({ subscriber }) => subscriber.crowdKey !== undefined)
  }

  /** Defined if publishers should wait. It lasts until the messages that wait now are delivered, so a flood of others starves no publisher. */
  congestion(): Congestion | undefined {
    if (!this.isFull && this.sizeBytes <= this.limits().pauseBytes) return undefined
    const last = this.queue.at(this.queue.size - 1) as Waiting
    return { isCongested: () => !last.isDelivered }
  }

  pauseIfCongested(publisher: string): void {
    const congestion = this.congestion()
    if (congestion !== undefined) this.noteCongested(publisher, congestion)
  }

  /** Whether a message of the same publisher or topic is waiting. */
  wouldOvertake({ publisher, topic }: Publication): boolean {
    return this.countsByPublisher.has(publisher) || this.countsByTopic.has(topic)
  }

  /** Whether the last call of `deliver` has left this message waiting. */
  isWaiting(message: Message): boolean {
    return this.last?.given === message
  }

  /** Holds the acknowledgement of such a message until all receivers have it. */
  hold(publish: OpenPublish): void {
    const { last } = this
    if (last?.given !== publish.message || last.waiting.publish !== undefined) return
    publish.waiting++
    last.waiting.publish = publish
  }

  step(): boolean {
    this.pass ??= this.nextPass()
    const { pass } = this
    if (pass === undefined) return false
    if (!pass.step()) this.finish(pass)
    return this.queue.length > 0
  }

  private now(message: Message, matches: ReadonlyArray<Match>): number {
    let count = 0
    for (let index = 0; index < matches.length; index++) {
      const match = matches[index] as Match
      if (isWithheld(match, message)) continue
      count++
      match.subscriber.deliver(message, match)
    }
    this.counters.deliveries += count
    return count
  }

  private drop(): void {
    this.counters.broadcastDropped++
    const { bytesMax, qos0BytesMax } = this.limits()
    if (qos0BytesMax <= bytesMax / 2) this.counters.reachedLimits.note("mqtt.broadcast.qos0BytesMax")
    else this.counters.reachedLimits.note("mqtt.broadcast.bytesMax")
  }

  private enqueue(given: Message, crowd: Crowd, isForAll: boolean): void {
    const snapshot = this.snapshots.hold(crowd)
    const waiting: Waiting = {
      message: given.compact(),
      crowd,
      snapshot,
      isForAll,
      canExpire: given.expiresAtMs !== 0 && !given.isExpired(this.time.nowMs()),
      // The first snapshot shares its memory with the route table.
      sizeBytes: given.sizeBytes + waitingBytes + (this.queue.length === 0 ? 0 : snapshot.sizeBytes),
      publish: undefined,
      isDelivered: false
    }
    this.queue.push(waiting)
    this.count(waiting, 1)
    this.last = { given, waiting }
    this.pauseIfCongested(given.publisher)
    this.slices.run(this)
  }

  private nextPass(): CrowdPass<Waiting> | undefined {
    let next = this.queue.at(0)
    if (next === undefined) return undefined
    const pass = new CrowdPass<Waiting>(next.crowd, ({ canExpire, isForAll, message }, match) => {
      if (!isForAll && isLogged(match)) return
      // [MQTT-3.3.2-5]
      if (canExpire && message.isExpired(this.time.nowMs())) return match.subscriber.dropExpired?.(message, match)
      this.counters.deliveries++
      match.subscriber.deliver(message, match)
    })
    while (next !== undefined && pass.add(next, next.crowd)) next = this.queue.at(pass.items.length)
    return pass
  }

  private finish({ items }: CrowdPass<Waiting>): void {
    this.pass = undefined
    for (const waiting of items) {
      this.queue.shift()
      this.count(waiting, -1)
      this.snapshots.release(waiting.snapshot)
      waiting.isDelivered = true
      if (this.last?.waiting === waiting) this.last = undefined
    }
    for (const { publish } of items) publish?.done(undefined)
  }

  private count({ message, sizeBytes }: Waiting, by: number): void {
    this.sizeBytes += by * sizeBytes
    this.isFull = this.sizeBytes >= this.limits().bytesMax * (this.isFull ? roomShare : 1)
    addTo(this.countsByTopic, message.topic, by)
    addTo(this.countsByPublisher, message.publisher, by)
  }
}
