/**
 * A tenant's space over manual shards, and a subscriber that writes down what it gets.
 */
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import type { Holder } from "@effectmq/messaging/subscribers/GroupSnapshot"
import { type BroadcastLimits, defaultBroadcastLimits } from "../../src/limits/BufferLimits.js"
import { RouteTable } from "@effectmq/messaging/routing/core/RouteTable"
import { Delayed } from "../../src/delayed/Delayed.js"
import { GroupStore } from "../../src/shared/GroupStore.js"
import type { LogFeed } from "../../src/log/LogFeed.js"
import { Message, type QoS } from "@effectmq/messaging/messages/Message"
import type { FeedQueues } from "../../src/log/FeedQueues.js"
import { MessageLog } from "../../src/log/MessageLog.js"
import type { Acknowledger, PendingPublish } from "@effectmq/messaging/routing/Publish"
import { Retained } from "../../src/retained/Retained.js"
import type { SharedStrategy } from "../../src/subscribers/SharedGroup.js"
import { Streams } from "../../src/bound/Streams.js"
import type { LogEntry, Match, Subscriber } from "@effectmq/messaging/subscribers/Subscriber"
import { TenantSpace } from "@effectmq/messaging/space/TenantSpace"
import { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"

export interface Shards {
  readonly log: ReadonlyArray<ManualShard>
  readonly retained: ManualShard
  readonly delayed: ManualShard
  readonly groups: ManualShard
}

export const newShards = (sources = 2): Shards => ({
  log: Array.from({ length: sources }, () => new ManualShard()),
  retained: new ManualShard(),
  delayed: new ManualShard(),
  groups: new ManualShard()
})

const noEngines = {
  all: [],
  engine: () => Effect.fail(new StorageError({ reason: "closed", message: "no engine in this test" }))
}

export interface WorldOptions {
  readonly feedQueueMax?: number
  readonly feedQueueBytesMax?: number
  readonly feedQueues?: FeedQueues
  readonly retainedBytesMax?: number
  readonly delayedBytesMax?: number
  readonly offlineMax?: number
  readonly broadcast?: Partial<BroadcastLimits> | undefined
  readonly strategy?: SharedStrategy
  readonly random?: () => number
  readonly shards?: Shards
  readonly budget?: Budget
}

export class World {
  readonly time = new ManualTime()
  readonly acknowledged: Array<number> = []
  readonly failed: Array<number> = []
  private sequence = 0
  private readonly acknowledger: Acknowledger = {
    acknowledged: (token, error) => void (error === undefined ? this.acknowledged : this.failed).push(token)
  }

  private constructor(
    readonly shards: Shards,
    options: WorldOptions
  ) {
    const routes = new RouteTable(shards.log.length)
    const run = (effect: Effect.Effect<void>) => void Effect.runFork(effect)
    const committed = (publish: PendingPublish) => this.space.committed(publish)
    const log = new MessageLog(shards.log, this.time, run, committed, undefined, undefined, options.budget)
    this.space = new TenantSpace(
      {
        tenant: "default",
        routes,
        log,
        retained: Effect.runSync(
          Retained.open(shards.retained, this.time, {
            messagesMax: 3,
            bytesMax: options.retainedBytesMax ?? 100_000,
            payloadBytesMax: 100
          })
        ),
        delayed: Effect.runSync(
          Delayed.open(shards.delayed, this.time, { countMax: 2, bytesMax: options.delayedBytesMax ?? 100_000 })
        ),
        streams: new Streams("default", noEngines, routes, this.time),
        groupStore: Effect.runSync(GroupStore.open(shards.groups, this.time, log.ends())),
        time: this.time,
        random: options.random ?? (() => 0.5)
      },
      {
        sharedStrategy: options.strategy ?? "round-robin",
        feedQueueMax: options.feedQueueMax ?? 100,
        feedQueueBytesMax: options.feedQueueBytesMax ?? 100_000,
        feedQueues: options.feedQueues,
        offlineMax: options.offlineMax ?? 1000,
        broadcast: { ...defaultBroadcastLimits, ...options.broadcast }
      }
    )
  }

  readonly space: TenantSpace

  /** A new one; with `shards` one that starts again, and waits for `restored`. */
  static make(options: WorldOptions = {}): World {
    const world = new World(options.shards ?? newShards(), options)
    if (options.shards === undefined) world.restored()
    return world
  }

  /** Who was here before has said what it needs; `isBegun`: which hand-outs at QoS 2 their holders know of. */
  restored(isBegun: (holder: Holder) => boolean = () => true): void {
    this.space.restored(new Set(), isBegun)
  }

  message(
    topic: string,
    text: string,
    options: Partial<{
      qos: QoS
      retain: boolean
      publisher: string
      origin: string
      expiresAtMs: number
      userProperties: ReadonlyArray<readonly [string, string]>
    }> = {}
  ) {
    const bytes = Buffer.from(text)
    return new Message(
      topic,
      bytes,
      0,
      bytes.length,
      options.qos ?? 1,
      options.retain ?? false,
      options.userProperties === undefined ? undefined : { userProperties: options.userProperties },
      this.time.nowMs(),
      options.expiresAtMs ?? 0,
      options.publisher ?? "publisher",
      options.origin
    )
  }

  /** Publishes and answers the token that its acknowledgement will have. */
  publish(topic: string, text: string, options: Parameters<World["message"]>[2] = {}): number {
    const token = ++this.sequence
    this.space.publish(this.message(topic, text, options), this.acknowledger, token)
    return token
  }

  /** Ends the tick and makes everything durable. */
  commit(): void {
    this.time.endTick()
    for (const shard of [...this.shards.log, this.shards.retained, this.shards.delayed, this.shards.groups]) shard.commit()
  }
}

/** Waits until the check holds, while ticks end and reads come back. */
export const settled = async (world: World, check: () => void): Promise<void> => {
  for (let turn = 0; ; turn++) {
    world.time.endTick()
    await new Promise((resolve) => setImmediate(resolve))
    try {
      return check()
    } catch (error) {
      if (turn === 1000) throw error
    }
  }
}

/** Takes `room` messages and then no more until `acknowledge`. */
export class TestSubscriber implements Subscriber {
  readonly received: Array<string> = []
  readonly held: Array<LogEntry & { readonly match: Match }> = []
  lostCount = 0
  online = true
  feed: LogFeed<Match> | undefined

  constructor(
    private readonly world: World,
    readonly clientId: string,
    readonly durable: boolean,
    public room = Number.POSITIVE_INFINITY
  ) {}

  get capacity(): number {
    return this.online ? this.room - this.held.length : 0
  }

  deliver(message: Message): void {
    this.received.push(message.payload.toString())
  }

  deliverLogged(entry: LogEntry, match: Match): void {
    if (match.group !== undefined) this.accept(entry, match)
    else this.feed?.offer(entry, match)
  }

  logPosition(source: number): number {
    return this.feed?.position(source) ?? Number.POSITIVE_INFINITY
  }

  accept(entry: LogEntry, match: Match): void {
    this.received.push(entry.message.payload.toString())
    this.held.push({ ...entry, match })
  }

  /** Acknowledges the oldest held ones. */
  acknowledge(count = this.held.length): void {
    for (const { source, offset, match } of this.held.splice(0, count)) match.group?.settle(source, offset)
    this.feed?.pump()
  }

  subscribe(
    filter: string,
    options: Partial<{ group: string; qos: QoS; noLocal: boolean; since: ReadonlyArray<number> }> = {}
  ): this {
    this.world.space.subscribe(this, {
      filter,
      group: options.group,
      qos: options.qos ?? 1,
      noLocal: options.noLocal ?? false,
      retainAsPublished: false,
      subscriptionId: undefined,
      since: options.since
    })
    return this
  }

  /** Reads from the log, from the positions on (or from its end). An offline subscriber does not attach its feed. */
  follow(positions: ReadonlyArray<number> = this.world.space.log.ends()): this {
    const subscriber = this
    this.feed = this.world.space.createFeed<Match>(
      {
        get capacity() {
          return subscriber.capacity
        },
        accept: (entry, match) => this.accept(entry, match),
        lost: (count) => void (this.lostCount += count)
      },
      positions
    )
    if (this.online) this.feed.attach()
    return this
  }
}
