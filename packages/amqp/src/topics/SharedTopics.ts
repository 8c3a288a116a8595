/**
 * Joins a virtual host with its tenant's topics: what is published to `amq.topic` reaches MQTT subscribers, what they publish reaches the
 * queues bound there. Messages of delayed exchanges wait in the tenant's delayed delivery.
 *
 * An MQTT publish is acknowledged when the queues have it: to the tenant's routes the exchange is a store that takes what matches.
 */
import { blockedByAcl } from "@effectmq/messaging/delayed/Blocked"
import { delayedPrefix, exchangePublisher as self } from "@effectmq/messaging/delayed/Delayed"
import type { Message } from "@effectmq/messaging/messages/Message"
import type { Messaging } from "@effectmq/messaging/Messaging"
import { unreachedRoute } from "@effectmq/messaging/routing/core/Route"
import type { PendingTake, StreamBinding } from "@effectmq/messaging/routing/core/StreamBinding"
import { topicsOfKey } from "@effectmq/messaging/routing/core/topicsOfKey"
import { keyPrefix } from "@effectmq/messaging/topics/core/TopicFilter"
import type { KeyFilters } from "@effectmq/messaging/topics/core/KeyFilterTree"
import { Gathering } from "@effectmq/queues/publishing/Gathering"
import { hasStandIn, reachesOnlyStandIns } from "@effectmq/messaging/space/StandIn"
import type { TenantSpace } from "@effectmq/messaging/space/TenantSpace"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { noProgress } from "@effectmq/queues/publishing/Progress"
import type { Progress, Publisher, Queue } from "@effectmq/queues/Queue"
import type { WritePressure } from "@effectmq/queues/scheduling/WritePressure"
import { Binder } from "@effectmq/schemas/metadata/AmqpDefinition"
import { Diverted } from "@effectmq/schemas/state/DelayedState"
import { type StorageError, withUnknownOutcome } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import { reserveReached } from "@effectmq/storage/shards/withinReserve"
import { type AuthorizerService, deniesTopic, type Permissions } from "@effectmq/security/Authorizer"
import * as Effect from "effect/Effect"
import { unknownPublisher } from "../access/NameRights.js"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import { decodeDelayed } from "../messages/DelayedMessage.js"
import type { Binding } from "../exchanges/Binding.js"
import type { Route } from "../exchanges/Exchange.js"
import type { TopicRights } from "../routing/Route.js"
import { sharedExchange, filterOfKey, keyOfTopic, topicOfKey } from "@effectmq/schemas/RoutingKey"
import type { VirtualHost } from "../hosts/VirtualHost.js"
import { type KeepFor, QueueHandover } from "./QueueHandover.js"
import { fromTopicMessage, toTopicMessage } from "../routing/TopicMessage.js"
import type { SharedTopics } from "../hosts/VirtualHosts.js"
import { DueMessages, type Obstacle } from "./DueMessages.js"
import type { Destination, KeepDiverted, Origin } from "../routing/Forwarding.js"
import { limits } from "../limits.js"
import { deniedKey, divertedAt, fullQueue, jsonOf, publishedBy, sourceIdOfWaiting, toWaiting, withKey } from "./WaitingMessage.js"
import { work, workUnits } from "@effectmq/queues/scheduling/Work"
import { indirectWork } from "@effectmq/network/budgets/ConnectionBudget"
import { queuesOfDiverted, routeOfDue, routeOfTopic } from "./topicRoutes.js"

const firstRetryMs = 1000

const nameOf = ({ kind, name }: Destination): string => `${kind}/${name}`

const warningEveryMs = 600_000

type Pending = PendingTake | undefined

/** Tells the tenant's publish what became of it. */
class Taken implements Publisher {
  constructor(private readonly pending: PendingTake) {}

  settled(_: number, accepted: boolean): void {
    this.pending.done(accepted ? undefined : refusal)
  }
}

const acknowledgerOf = (publisher: Publisher | undefined) => ({
  acknowledged: (tag: number, error: StorageError | undefined) => publisher?.settled(tag, error === undefined)
})

const refusal = definiteError({ reason: "full", message: "a queue refused the message" })
/** A queue does not say whether a write that has failed may turn out to be stored. */
const failure = withUnknownOutcome(refusal)

class Joined implements SharedTopics {
  readonly load = {
    givenCount: 0,
    isCongested: () => this.space.log.isCongested,
    isFull: () => this.space.isBroadcastQueueFull,
    lacksSubscribers: (routingKey: string): boolean => {
      const { space } = this
      const { peers } = space
      const isRebuilding = hasStandIn(space)
      const topic = isRebuilding || peers?.mayHaveCovers === true ? this.rewritten(topicOfKey(routingKey)) : undefined
      if (topic === undefined) return false
      if (peers?.awaitsOwner(topic) === true) return true
      if (peers?.coveredTopicsOf(topic)?.guessed.some((guess) => peers.awaitsOwner(guess)) === true) return true
      return isRebuilding && reachesOnlyStandIns(space, topic, this) && !this.hasDottedFilter(topic)
    },
    takeCongested: () => this.space.streams.takeCongested(self)
  }
  private host: VirtualHost | undefined = undefined
  /** How many bindings of `amq.topic` come to each filter. */
  private readonly countsByFilter = new Map<string, number>()
  /** The message that was taken last: several filters may match it. */
  private last: Message | undefined = undefined
  /** A message comes from the shared topics: it does not go back there. */
  private isTaking = false
  /** Of delayed messages that somebody has refused. */
  private readonly progressByMessage = new WeakMap<Message, Progress>()
  private readonly handover: QueueHandover
  private readonly dueMessages: DueMessages
  private droppedCount = 0
  /** This binding attracts the messages of all topics while the virtual host is behind. */
  private readonly catchAll: StreamBinding = { topic: `${self}#expected`, filter: "#", taker: this }
  private stopExpecting: (() => void) | undefined
  private readonly warnedAtMsByLine = new Map<string, number>()

  constructor(
    private readonly space: TenantSpace,
    private readonly run: (effect: Effect.Effect<void>) => void,
    private readonly pressure: WritePressure | undefined,
    private readonly metadata: MetadataService | undefined,
    /** These permissions have the deny rules of all clients. */
    private readonly anybody: Permissions | undefined
  ) {
    this.handover = new QueueHandover(
      space.time,
      (name) => this.host?.topology.queue(name),
      () => space.streams.isStopped,
      pressure
    )
    this.dueMessages = new DueMessages(space.time, () => space.streams.isStopped, pressure)
  }

  rewritten(topic: string): string | undefined {
    return this.space.publishTopic(topic, undefined)
  }

  share(message: AmqpMessage, publisher?: Publisher, rights?: TopicRights): number {
    const verdict = this.isTaking ? undefined : this.space.rules.judge(topicOfKey(message.routingKey))
    const shared =
      verdict === undefined || verdict.refusal !== undefined ? undefined : toTopicMessage(message, self, () => verdict.topic)
    const waits = publisher !== undefined && shared !== undefined && shared.qos > 0
    if (!waits) publisher?.settled(0, true)
    if (shared === undefined) return 0
    if (verdict?.dueMs !== undefined) {
      this.schedule(shared, verdict.dueMs(this.space.time.nowMs()), waits ? publisher : undefined, 0)
      return 1
    }
    const covered = this.space.peers?.coveredTopicsOf(shared.topic)
    // A client that is denied `secret/#` could otherwise read its messages by subscribing to `secret.plans/#`.
    const mayRespell =
      (covered !== undefined || this.hasDottedFilter(shared.topic)) &&
      shared.topic === topicOfKey(message.routingKey) &&
      (this.anybody === undefined || !deniesTopic(this.anybody, "subscribe", shared.topic))
    const topics = mayRespell
      ? topicsOfKey(shared.topic, this.keyFilters(), (topic) => rights?.writeStream?.(topic, true) !== false, covered)
      : undefined
    if (topics === undefined) return this.publish(shared, waits ? publisher : undefined)
    const all = waits ? new Gathering(topics.length, publisher, 0) : undefined
    return topics.reduce((count, topic, at) => {
      const copy = toTopicMessage(message, self, () => topic, at === 0 ? undefined : topics.slice(0, at))
      return count + this.publish(copy ?? shared, all)
    }, 0)
  }

  /** Returns the number of receivers outside AMQP. */
  private publish(shared: Message, publisher: Publisher | undefined): number {
    this.load.givenCount++
    const { streams } = unreachedRoute(shared, this.space.routes.routeWithCrowd(shared.topic))
    const own = streams.filter(({ taker }) => taker === this).length
    return Math.max(0, this.space.publish(shared, publisher && acknowledgerOf(publisher)) - own)
  }

  private keyFilters(): ReadonlyArray<KeyFilters> {
    const { peers, routes } = this.space
    return [routes.keyFilters, ...(peers?.keyFilters ?? [])]
  }

  private hasDottedFilter(topic: string): boolean {
    const { peers, routes } = this.space
    if (routes.keyFilters.dottedFiltersOf(topic).length > 0) return true
    if (peers !== undefined) for (const filters of peers.keyFilters) if (filters.dottedFiltersOf(topic).length > 0) return true
    return false
  }

  whenRouted(callback: () => void): void {
    this.space.whenRouted(callback)
  }

  delay(
    exchange: string,
    message: AmqpMessage,
    delayMs: number,
    publisher: Publisher | undefined,
    tag: number,
    deniedKeys: ReadonlyArray<string> = [],
    actor?: Binder,
    isDeadLetter?: boolean
  ): void {
    if (message.sizeBytes > limits.delayedBytesMax) return publisher?.settled(tag, false, true)
    // A dead letter that was refused would be routed at once and could go round without a pause.
    if (isDeadLetter !== true && this.space.delayed.isHeapFull()) return publisher?.settled(tag, false)
    work.units += workUnits.rewrite
    const nowMs = this.space.time.nowMs()
    this.schedule(toWaiting(exchange, message, deniedKey, deniedKeys, nowMs, actor), nowMs + delayMs, publisher, tag)
  }

  /** `dueMs` undefined: it is too far away. */
  private schedule(message: Message, dueMs: number | undefined, publisher: Publisher | undefined, tag: number): void {
    this.load.givenCount++
    const id = dueMs === undefined ? undefined : this.space.delayed.schedule(message, dueMs, acknowledgerOf(publisher), tag)
    if (id === undefined) publisher?.settled(tag, false)
  }

  start(host: VirtualHost): void {
    this.host = host
    this.space.delayed.startExchanges((message, acknowledger) =>
      this.dueMessages.add((answered) =>
        this.due(message, { done: (error) => acknowledger.acknowledged(0, error, 0, -1, -1) }, answered)
      )
    )
  }

  follow(host: VirtualHost, { routingKey }: Binding, change: 1 | -1): void {
    this.host = host
    const filter = filterOfKey(routingKey)
    const before = this.countsByFilter.get(filter) ?? 0
    const after = before + change
    if (after === 0) this.countsByFilter.delete(filter)
    else this.countsByFilter.set(filter, after)
    if (before > 0 && after > 0) return
    const { routes } = this.space
    const binding: StreamBinding = { topic: `${self}/${filter}`, filter, isByKey: true, taker: this }
    if (change === 1) routes.bindStream(binding)
    else routes.unbindStream(binding)
    // To other nodes the exchange is a persistent subscriber.
    routes.watcher?.bound(filter, change)
    if (filter !== "#") routes.watcher?.bound(keyPrefix + filter, change)
  }

  expectBindings(host: VirtualHost, areExpected: boolean): void {
    this.host = host
    this.stopExpecting?.()
    this.stopExpecting = undefined
    if (!areExpected) return
    const { routes } = this.space
    const { watcher } = routes
    routes.bindStream(this.catchAll)
    watcher?.bound(this.catchAll.filter, 1)
    this.stopExpecting = () => {
      routes.unbindStream(this.catchAll)
      watcher?.bound(this.catchAll.filter, -1)
    }
  }

  take(message: Message, given: Pending): void {
    const { host } = this
    if (host === undefined || message === this.last || message.publisher === self) {
      given?.done(undefined)
      return
    }
    this.last = message
    const { gate } = host.router
    if (gate.isOpen) this.route(host, message, given)
    // Messages of QoS 0 could pile up without a limit, so they are routed at once with the current bindings.
    else if (given === undefined) this.routeIfBound(host, message, given)
    else gate.pass(() => this.routeIfBound(host, message, given))
  }

  /** A message that only `catchAll` has attracted must not meet the rules of `amq.topic`. */
  private routeIfBound(host: VirtualHost, message: Message, given: Pending): void {
    const { streams } = this.space.routes.routeWithCrowd(message.topic)
    if (streams.some((binding) => binding.taker === this && binding !== this.catchAll)) this.route(host, message, given)
    else given?.done(undefined)
  }

  private route(host: VirtualHost, message: Message, given: Pending): void {
    this.isTaking = true
    const workBefore = work.units
    this.pressure?.takeHigh()
    try {
      const taken = fromTopicMessage(message, this.space.time.nowMs())
      const forwarding = host.router.forwarding(taken, message)
      const route = routeOfTopic(host, message.topic, taken, forwarding)
      const isDue = message.origin?.startsWith(delayedPrefix) === true
      // The publisher of a delayed message was acknowledged long ago too.
      const isAcknowledged = given !== undefined && (isDue || given.isAccepted === true)
      const pending =
        forwarding === undefined
          ? given
          : forwarding.finish(given, isAcknowledged ? this.keeperOf(host, message, taken, message) : undefined)
      if (isDue || given?.isWill === true) this.deliverDelayed(message, taken, route, pending)
      else if (pending?.isAccepted === true) this.handOver(taken, route.queues, pending)
      else if (route.queues.length > 0 && this.pressure?.isAtReserve === true) pending?.done(reserveReached)
      else if (host.router.deliver(taken, route, pending && new Taken(pending), 0) === 0) pending?.done(undefined)
      const high = route.queues.length === 0 ? undefined : this.pressure?.takeHigh()
      if (high !== undefined) this.space.streams.noteCongested(message.publisher, { isCongested: () => high.isHigh })
    } finally {
      this.isTaking = false
      indirectWork.units += work.units - workBefore
    }
  }

  /** Its publisher is on another node and cannot be refused. So a copy waits for each full queue; without room for that, the source waits. */
  private handOver(message: AmqpMessage, queues: ReadonlyArray<Queue>, pending: PendingTake): void {
    const keepFor: KeepFor = ({ name }, done) => {
      const nowMs = this.space.time.nowMs()
      const settled = (_: number, isKept: boolean): void => {
        if (!isKept) this.warn("messages of other nodes are held up by a full queue", { queue: name })
        done(isKept)
      }
      this.schedule(toWaiting(sharedExchange, message, fullQueue, [name], nowMs), nowMs + firstRetryMs, { settled }, 0)
    }
    this.handover.deliver(message, queues, new Taken(pending), pending.isOnlyCopy === true ? keepFor : undefined)
  }

  /** A copy waits for each destination whose dead letter is not stored. Without room for that, `source` waits and is tried again itself. */
  private keeperOf(host: VirtualHost, source: Message, message: AmqpMessage, { publisher, retain, topic }: Origin): KeepDiverted {
    const { delayed, streams, time } = this.space
    const keep: KeepDiverted = (destination, done) => {
      const diverted: Diverted = { destination, publisher, retain, topic }
      const holdUp = (): void => {
        this.warn("messages are held up by a dead letter that cannot be stored", { destination: destination.name })
        time.after(firstRetryMs, () => {
          if (streams.isStopped) return
          if (host.router.gate.isBehind) return holdUp()
          this.retryDiverted(host, source, message, diverted, (isDone) => (isDone ? done() : keep(destination, done)))
        })
      }
      const acknowledged = (_: number, error: StorageError | undefined): void => (error === undefined ? done() : holdUp())
      const nowMs = time.nowMs()
      const copy = toWaiting(sharedExchange, message, divertedAt, [JSON.stringify(diverted)], nowMs)
      // The copies of a delayed message pass the bound, one for each destination: after a restart it is not published again.
      if (delayed.schedule(copy, nowMs + firstRetryMs, { acknowledged }, 0, undefined, source.origin) === undefined) holdUp()
    }
    return keep
  }

  /** Checks the message again at that destination alone. `isDone` false: it is diverted still, and was not stored. */
  private retryDiverted(
    host: VirtualHost,
    source: Message,
    message: AmqpMessage,
    diverted: Diverted,
    done: (isDone: boolean) => void
  ): void {
    const forwarding = host.router.forwarding(message, diverted)
    const queues = queuesOfDiverted(host, diverted, message, forwarding)
    let isDone = true
    const pending: PendingTake = { isAccepted: true, isOnlyCopy: true, done: () => done(isDone) }
    const keep: KeepDiverted = (destination, kept) => {
      // The destination has let it pass, and one behind it has not.
      if (nameOf(destination) !== nameOf(diverted.destination))
        return this.keeperOf(host, source, message, diverted)(destination, kept)
      isDone = false
      kept()
    }
    this.handOver(message, queues, forwarding?.finish(pending, keep) ?? pending)
  }

  /** A message of a delayed exchange has waited for long enough. `isSynced`: this node has caught up with the metadata since then. */
  private due(
    waiting: Message,
    pending: PendingTake,
    answered: (obstacle: Obstacle | undefined) => void,
    isSynced = false
  ): void {
    const { host, metadata } = this
    if (host?.router.gate.isBehind === true) return answered("metadata")
    work.units += workUnits.rewrite + (waiting.sizeBytes >> 8)
    // Only what `delay` has made is for an exchange.
    const given = waiting.publisher === self ? decodeDelayed(waiting.payload, this.space.time.nowMs()) : undefined
    const exchange = given && host?.topology.exchange(given.exchange)
    const isGone = !this.space.delayed.has(waiting.origin ?? "")
    const finish = (error?: StorageError): void => {
      answered(undefined)
      pending.done(error)
    }
    if (host === undefined || given === undefined || isGone) return finish()
    if (exchange === undefined) {
      this.space.delayed.droppedCount++
      this.warn("a delayed message is dropped, because its exchange was deleted", { exchange: given.exchange })
      return finish()
    }
    let actor: Binder | undefined
    let diverted: Diverted | undefined
    try {
      actor = jsonOf(waiting, publishedBy, Binder)
      diverted = jsonOf(waiting, divertedAt, Diverted)
    } catch (error) {
      this.warn("a delayed message cannot be read, and stays stored", { cause: (error as SyntaxError).message })
      return answered("unreadable")
    }
    if (actor !== undefined && !host.mayPublish(actor, exchange.name)) {
      const wasBlocked = this.space.delayed.blockedBy(waiting.origin ?? "") !== undefined
      if (isSynced || wasBlocked || metadata === undefined) return finish(blockedByAcl)
      // Old metadata would make a new user or right look revoked.
      const onSuccess = (): void => {
        this.dueMessages.add((answeredAgain) => this.due(waiting, pending, answeredAgain, true))
        answered(undefined)
      }
      return this.run(Effect.match(metadata.sync, { onSuccess, onFailure: () => answered("metadata") }))
    }
    if (diverted !== undefined) {
      const message = withKey(given, keyOfTopic(diverted.topic))
      message.sourceId = sourceIdOfWaiting(waiting)
      this.retryDiverted(host, waiting, message, diverted, (isDone) => {
        answered(isDone ? undefined : nameOf(diverted.destination))
        if (isDone) pending.done(undefined)
      })
      return
    }
    const { message, route } = routeOfDue(host, exchange, given, waiting)
    message.sourceId = sourceIdOfWaiting(waiting)
    this.deliverRest(waiting, message, route, actor, (hasFailed, full) => {
      answered(full)
      if (full === undefined) pending.done(hasFailed ? failure : undefined)
    })
  }

  /** Each retry of a delayed MQTT message or a will would go to its subscribers again. So a copy takes its place, and waits only for the full queues. */
  private deliverDelayed(waiting: Message, message: AmqpMessage, route: Route, pending: Pending): void {
    const done = (error: StorageError | undefined): void => {
      if (error !== undefined && this.last === waiting) this.last = undefined
      if (error !== undefined && pending === undefined) this.dropped(message)
      pending?.done(error)
    }
    this.deliverRest(waiting, message, route, undefined, (hasFailed, full) => {
      if (full === undefined) return done(hasFailed ? failure : undefined)
      const { reached } = this.progressByMessage.get(waiting) ?? noProgress()
      const queues = route.queues.filter((queue) => !reached.has(queue))
      const acknowledged = (_: number, error: StorageError | undefined): void => {
        if (error === undefined) for (const queue of queues) reached.add(queue)
        done(error)
      }
      const nowMs = this.space.time.nowMs()
      const names = queues.map(({ name }) => name)
      const copy = toWaiting(sharedExchange, message, fullQueue, names, nowMs)
      const id = this.space.delayed.schedule(copy, nowMs + firstRetryMs, { acknowledged }, 0, undefined, waiting.origin)
      if (id === undefined) done(refusal)
    })
  }

  /** To those that an earlier try did not reach. `hasFailed`: a store has; the delayed delivery tries again on an error. */
  private deliverRest(
    waiting: Message,
    message: AmqpMessage,
    route: Route,
    actor: Binder | undefined,
    done: (hasFailed: boolean, full: Queue | undefined) => void
  ): void {
    const progress = this.progressByMessage.get(waiting) ?? noProgress()
    const settled = (_: number, accepted: boolean): void => {
      if (!accepted) this.progressByMessage.set(waiting, progress)
      const isFull = !accepted && !progress.hasFailed
      done(!accepted && !isFull, isFull ? route.queues.find((queue) => !progress.reached.has(queue)) : undefined)
    }
    const rights = this.host?.spellingRightsOf(actor)
    if (this.host?.router.deliverRest(message, route, progress, { settled }, 0, rights) === 0) done(false, undefined)
  }

  private dropped({ exchange, routingKey }: AmqpMessage): void {
    this.warn("delayed messages of QoS 0 that cannot be kept for a queue are dropped", {
      exchange,
      routingKey,
      total: ++this.droppedCount
    })
  }

  private warn(line: string, fields: Readonly<Record<string, unknown>>): void {
    const nowMs = this.space.time.nowMs()
    if (Math.abs(nowMs - (this.warnedAtMsByLine.get(line) ?? Number.NEGATIVE_INFINITY)) < warningEveryMs) return
    this.warnedAtMsByLine.set(line, nowMs)
    this.run(Effect.annotateLogs(Effect.logWarning(line), { vhost: this.host?.name, ...fields }))
  }
}

export const openTopics = (
  messaging: typeof Messaging.Service,
  tenant: string,
  pressure?: WritePressure,
  metadata?: MetadataService,
  opening = messaging.space(tenant),
  authorizer?: AuthorizerService
): Effect.Effect<SharedTopics> =>
  Effect.map(Effect.all([Effect.orDie(opening), Effect.context<never>()]), ([space, services]) => {
    return new Joined(space, Effect.runForkWith(services), pressure, metadata, authorizer?.permissions(unknownPublisher(tenant)))
  })
