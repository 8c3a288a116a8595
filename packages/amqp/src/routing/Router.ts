/**
 * Takes the messages of one virtual host from an exchange to their queues, and to the topics that all protocols share.
 *
 * Rights to topics are checked where a message enters `amq.topic`, so no way there is left out.
 */
import { Gathering } from "@effectmq/queues/publishing/Gathering"
import { watchQueue, watchTopics } from "@effectmq/queues/publishing/Progress"
import type { DeadLetter, Progress, Publisher, Queue } from "@effectmq/queues/Queue"
import { Cache } from "@effectmq/runtime/caches/Cache"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import { type Binder, type Binding, bindingKey } from "../exchanges/Binding.js"
import type { Exchange, Route } from "../exchanges/Exchange.js"
import { admitsQueue, findRoute, mayWriteTopicOf, type TopicRights, type Topology } from "./Route.js"
import { sharedExchange } from "@effectmq/schemas/RoutingKey"
import { RoutedMessage } from "./RoutedMessage.js"
import { work, workUnits } from "@effectmq/queues/scheduling/Work"
import { systemTime } from "@effectmq/runtime/clock/Time"
import { Forwarding, type ForwardingPorts, type Origin } from "./Forwarding.js"
import { HistoryReplays } from "./HistoryReplays.js"
import { PacedTasks } from "./PacedTasks.js"
import { RoutingGate } from "./RoutingGate.js"

export interface PublisherRights extends TopicRights {
  /** The same without a trace in the audit log. */
  readonly quietly?: TopicRights
}

/** A publisher without rights of its own, such as the admin token, is not limited. */
const allRights: TopicRights = { writeTopic: () => true }

export interface RouterPorts {
  /** Gives a message that passed `amq.topic` to the topics that all protocols share; answers how many took it, and tells `publisher` in any case. */
  readonly share: (message: AmqpMessage, publisher?: Publisher, rights?: TopicRights) => number
  /** Gives the message to the exchange after that time. `deniedKeys`: those of its keys under which it may not enter `amq.topic`. */
  readonly delay: (
    exchange: string,
    message: AmqpMessage,
    delayMs: number,
    publisher: Publisher | undefined,
    tag: number,
    deniedKeys?: ReadonlyArray<string>,
    actor?: Binder,
    isDeadLetter?: boolean
  ) => void
  /** Absent: the topology is always current. */
  readonly isCutOff?: (() => boolean) | undefined
  /** For messages whose publisher is no longer known. Absent: all is allowed. */
  readonly anybody?: TopicRights | undefined
  /** Absent: messages that the broker passes on are not checked. */
  readonly forwarding?: ForwardingPorts | undefined
  readonly topicsLoad?: { isFull?(): boolean; lacksSubscribers?(routingKey: string): boolean } | undefined
}

/** For the kept routes of a virtual host. */
const keptBytesMax = 32 * 1024 * 1024

const wideRouteMin = 100

export class Router {
  readonly gate = new RoutingGate()
  /** The exchanges that keep routes. An exchange looks them up by itself, so it forgets them some time after its last new one. */
  private readonly keepers = new Cache<Exchange, true>({ bytesMax: keptBytesMax, dropped: (exchange) => exchange.forgetRoutes() })
  private readonly replays = new PacedTasks("amqp.history-replays", systemTime)
  private readonly histories = new HistoryReplays(this.replays, systemTime)

  constructor(
    private readonly topology: Topology,
    private readonly ports: RouterPorts
  ) {
    // A removal makes all routes obsolete, and some of them refer to the removed object.
    topology.onRemoval?.(() => this.keepers.clear())
  }

  /**
   * Whether a message without a route may be confirmed and dropped. A node that is cut off may have lost the virtual host to another node, where
   * the queue or binding for the message has been declared since.
   */
  get mayDropUnroutable(): boolean {
    return this.ports.isCutOff?.() !== true
  }

  /** The route of a message by one key: kept where it is the same for all with that key. */
  route(exchange: Exchange, message: AmqpMessage, routingKey: string): Route {
    const kept = exchange.keptRoute(routingKey, this.topology.epoch)
    if (kept !== undefined) return kept
    const route = findRoute(this.topology, exchange, new RoutedMessage(message, routingKey))
    if (route.isKept) this.keep(exchange, routingKey, route)
    return route
  }

  private keep(exchange: Exchange, routingKey: string, route: Route): void {
    if (!exchange.isDeleted && exchange.keepRoute(routingKey, route)) this.keepers.set(exchange, true, exchange.keptRouteBytes)
  }

  /** The route of a message by its own key and by `moreKeys`, as far as the rights allow. */
  allowedRoute(
    exchange: Exchange,
    message: AmqpMessage,
    moreKeys: ReadonlyArray<string>,
    rights: TopicRights | undefined
  ): Route {
    const { routingKey } = message
    const routed = (key: string) => new RoutedMessage(message, key)
    if (moreKeys.length > 0)
      return findRoute(this.topology, exchange, routed(routingKey), { copies: moreKeys.map(routed), rights })
    return this.checked(this.route(exchange, message, routingKey), exchange, message, rights)
  }

  private checked(route: Route, exchange: Exchange, message: AmqpMessage, rights: TopicRights | undefined): Route {
    if (!route.isShared || rights?.writeTopic(sharedExchange, message.routingKey) !== false) return route
    return findRoute(this.topology, exchange, new RoutedMessage(message, message.routingKey), { rights: noRights })
  }

  /**
   * Gives a message to its exchange; answers how many took it: 0 is unroutable, and then nobody tells the publisher. Else it is told
   * once, when all queues have the message. Who publishes straight to `amq.topic` has checked the message's own key.
   *
   * @param hasHeaders false where the message has none, so that nobody looks into them
   */
  publish(
    exchange: Exchange,
    message: AmqpMessage,
    hasHeaders: boolean,
    publisher: Publisher | undefined,
    tag: number,
    rights: PublisherRights | undefined
  ): number {
    // Connections wait while the virtual host is behind. Any other publisher is refused, and may try again.
    if (this.gate.isBehind && publisher !== undefined) {
      publisher.settled(tag, false)
      return 1
    }
    if (hasHeaders) return this.publishByHeaders(exchange, message, publisher, tag, rights)
    return this.deliverAs(rights, message, this.publishedRoute(exchange, message, rights), publisher, tag)
  }

  /** A stream whose topic the publisher may not write refuses the message. The other queues get it, as when one is full. */
  private deliverAs(
    rights: TopicRights | undefined,
    message: AmqpMessage,
    route: Route,
    publisher: Publisher | undefined,
    tag: number
  ): number {
    const allowed = route.hasForeignTopic === true ? writable(route, rights) : route
    if (allowed === route) return this.deliver(message, route, publisher, tag, rights ?? allRights)
    this.deliver(message, allowed, undefined, 0, rights ?? allRights)
    publisher?.settled(tag, false, true)
    return route.queues.length
  }

  /** Without the streams that a message may not enter when its publisher is no longer known. */
  forAnybody(route: Route): Route {
    return route.hasForeignTopic === true ? writable(route, this.ports.anybody) : route
  }

  private publishedRoute(exchange: Exchange, message: AmqpMessage, rights: TopicRights | undefined): Route {
    const route = this.route(exchange, message, message.routingKey)
    return route.isShared && exchange.name !== sharedExchange ? this.checked(route, exchange, message, rights) : route
  }

  /** Headers may name more keys (CC and BCC), of which BCC is not shown to anybody, and a delay. */
  private publishByHeaders(
    exchange: Exchange,
    given: AmqpMessage,
    publisher: Publisher | undefined,
    tag: number,
    rights: PublisherRights | undefined
  ): number {
    const routed = new RoutedMessage(given, given.routingKey)
    const { message, routingKeys } = routed.addressed()
    const delayMs = exchange.isDelayed ? routed.delayMs() : 0
    if (delayMs > 0) {
      const deniedKeys = deniedOf([given.routingKey, ...routingKeys], rights)
      this.ports.delay(exchange.name, given, delayMs, publisher, tag, deniedKeys, rights?.actor?.())
      return 1
    }
    const route =
      routingKeys.length === 0
        ? this.publishedRoute(exchange, message, rights)
        : this.allowedRoute(exchange, message, routingKeys, rights)
    return this.deliverAs(rights, message, route, publisher, tag)
  }

  /** As `Forwarding.of`. */
  forwarding(message: AmqpMessage, origin?: Origin): Forwarding | undefined {
    const { forwarding } = this.ports
    return forwarding && Forwarding.of(forwarding, message, origin)
  }

  /** The messages that the source of a new binding has remembered go to its destination. */
  replayHistory(binding: Binding, destination: Exchange, messages: Iterable<AmqpMessage>): void {
    const key = bindingKey(binding)
    const isBound = () => this.topology.exchange(binding.source)?.bindingsByKey.has(key) === true
    this.replayInOrder(key, destination, messages, isBound)
  }

  /**
   * Routes the broker's own messages, and calls back at their end. The exchange must have one such call at a time. If it loses its ways to
   * other exchanges while a message waits for the topics, the call ends early and leaves the remaining messages in their iterator.
   */
  publishOwn(exchange: Exchange, messages: Iterable<AmqpMessage>, done: () => void): void {
    const { name } = exchange
    const isBound = () => {
      const current = this.topology.exchange(name)
      return current !== undefined && (current.exchangeBindingCount > 0 || current.alternate !== undefined)
    }
    this.replayInOrder(name, exchange, messages, isBound)
    this.histories.whenEnded(name, done)
  }

  /** A persistent message for the topics waits while the queue of broadcasts is full, and the later messages wait behind it. */
  private replayInOrder(key: string, destination: Exchange, messages: Iterable<AmqpMessage>, isBound: () => boolean): void {
    const { gate, ports } = this
    const isFull = () => ports.topicsLoad?.isFull?.() === true
    this.histories.start(key, {
      messages: messages[Symbol.iterator](),
      isBound: () => !gate.isStopped && isBound(),
      route: (remembered) => {
        const message = remembered.withoutSourceId()
        const route = this.replayRoute(destination, message)
        const mustWait = route.isShared && message.persistent && isFull()
        this.deliver(message, mustWait ? { ...route, isShared: false } : route, undefined, 0)
        if (!mustWait) return undefined
        return () => {
          if (isFull()) return false
          if (ports.anybody?.writeTopic(sharedExchange, message.routingKey) !== false)
            ports.share(message, undefined, ports.anybody)
          return true
        }
      }
    })
  }

  private replayRoute(exchange: Exchange, message: AmqpMessage): Route {
    const admission = this.forwarding(message)
    const options = { admission, rights: this.ports.anybody }
    const route = findRoute(this.topology, exchange, new RoutedMessage(message, message.routingKey), options)
    admission?.finish()
    return this.forAnybody(route)
  }

  /** Gives a remembered message to a queue, at once. */
  replayTo(queue: Queue, message: AmqpMessage): void {
    const admission = this.forwarding(message)
    if (admitsQueue(admission, queue)) queue.publish(message.withoutSourceId(), undefined, 0)
    admission?.finish()
  }

  /** Calls back when all that was given to `replay` is routed, and also the history for the binding. */
  whenReplayed(callback: () => void, binding?: Binding): void {
    this.replays.run(binding === undefined ? callback : () => this.histories.whenEnded(bindingKey(binding), callback))
  }

  /** Rights keep a dead letter from other protocols, not from queues: a rule against one user must not lose the letters of all. */
  deadLetterRoute(exchange: Exchange, message: AmqpMessage, moreKeys: ReadonlyArray<string>): Route {
    const found = this.forAnybody(this.allowedRoute(exchange, message, moreKeys, undefined))
    return { ...found, isShared: found.isShared && this.ports.anybody?.writeTopic(sharedExchange, message.routingKey) !== false }
  }

  deadLetter(letter: DeadLetter, publisher: Publisher | undefined, tag: number): void {
    const { message } = letter
    const exchange = this.topology.exchange(message.exchange)
    const delayMs = exchange?.isDelayed === true ? new RoutedMessage(message, message.routingKey).delayMs() : 0
    if (delayMs === 0) return this.routeDeadLetter(letter, publisher, tag)
    // Nobody would try it again: where it cannot wait, early is better than lost.
    const early: Publisher = {
      settled: (_, accepted) => (accepted ? publisher?.settled(tag, true) : this.routeDeadLetter(letter, publisher, tag))
    }
    this.ports.delay(
      message.exchange,
      message,
      delayMs,
      publisher === undefined || letter.isAtMostOnce === true ? early : publisher,
      tag,
      [],
      undefined,
      true
    )
  }

  private routeDeadLetter(letter: DeadLetter, publisher: Publisher | undefined, tag: number): void {
    const { mayEnter, message, progress, routingKeys } = letter
    const exchange = this.topology.exchange(message.exchange)
    if (exchange === undefined) {
      publisher?.settled(tag, false)
      return
    }
    const found = this.deadLetterRoute(exchange, message, routingKeys.slice(1))
    const route = { ...found, queues: found.queues.filter(({ name }) => mayEnter(name)) }
    // The letter would count as taken although it may have no subscriber. Its queue sends it again.
    const needsSubscriber =
      letter.isAtMostOnce === false && publisher !== undefined && route.isShared && route.queues.length === 0
    if (needsSubscriber && this.ports.topicsLoad?.lacksSubscribers?.(message.routingKey) === true)
      return publisher.settled(tag, false)
    const taken =
      progress === undefined || publisher === undefined
        ? this.deliver(message, route, publisher, tag)
        : this.deliverRest(message, route, progress, publisher, tag)
    if (taken === 0) publisher?.settled(tag, false)
  }

  /** As `deliver`, but leaves out those that have the message from an earlier try. They count as having taken it. */
  deliverRest(
    message: AmqpMessage,
    route: Route,
    progress: Progress,
    publisher: Publisher,
    tag: number,
    rights = this.ports.anybody
  ): number {
    const { reached } = progress
    progress.hasFailed = false
    work.units += workUnits.enqueue * route.queues.length
    const queues = route.queues.filter((queue) => !reached.has(queue))
    const shares = route.isShared && !reached.has("topics")
    // Held up by one until it is known that anybody takes it.
    const all = new Gathering(queues.length + (shares ? 2 : 1), publisher, tag)
    let count = queues.length + reached.size
    if (shares) {
      reached.add("topics")
      const shared = this.ports.share(message, watchTopics(progress, all), rights)
      if (shared === 0) reached.delete("topics")
      count += shared
    }
    for (const queue of queues) queue.publish(message, watchQueue(progress, queue, all), 0)
    if (count > 0) all.settled(0, true)
    return count
  }

  /** Puts a message into the queues of a route. Answers as `publish` does. `rights` are those of its publisher, if that is known. */
  deliver(
    message: AmqpMessage,
    route: Route,
    publisher: Publisher | undefined,
    tag: number,
    rights = this.ports.anybody
  ): number {
    const { queues } = route
    const { length } = queues
    work.units += (workUnits.enqueue + (message.bodySize >> 10)) * length
    if (route.isShared && message.persistent && publisher !== undefined)
      return this.deliverShared(message, route, publisher, tag, rights)
    const shared = route.isShared ? this.ports.share(message, undefined, rights) : 0
    if (length === 1) {
      ;(queues[0] as Queue).publish(message, publisher, tag)
      return 1
    }
    if (length === 0) {
      if (shared > 0) publisher?.settled(tag, true)
      return shared
    }
    const all = publisher === undefined ? undefined : new Gathering(length, publisher, tag)
    // One copy for all, where else each queue that keeps it would make its own.
    const kept = length < wideRouteMin ? message : message.compact()
    for (let index = 0; index < length; index++) (queues[index] as Queue).publish(kept, all, 0)
    return length
  }

  /** The confirm waits for subscribers of other protocols and nodes too. */
  private deliverShared(
    message: AmqpMessage,
    { queues }: Route,
    publisher: Publisher,
    tag: number,
    rights: TopicRights | undefined
  ): number {
    // Held up by one until it is known that anybody takes it.
    const all = new Gathering(queues.length + 2, publisher, tag)
    const count = this.ports.share(message, all, rights) + queues.length
    for (const queue of queues) queue.publish(message, all, 0)
    if (count > 0) all.settled(0, true)
    return count
  }
}

/** The same route where the rights allow all its streams. */
const writable = (route: Route, rights: TopicRights | undefined): Route => {
  for (const queue of route.queues) {
    if (!mayWriteTopicOf(queue, rights)) return { ...route, queues: route.queues.filter((one) => mayWriteTopicOf(one, rights)) }
  }
  return route
}

const noRights: TopicRights = { writeTopic: () => false }

/** Asked quietly: most delayed messages never come to `amq.topic`. */
const deniedOf = (keys: ReadonlyArray<string>, rights: PublisherRights | undefined): ReadonlyArray<string> =>
  keys.filter((key) => (rights?.quietly ?? rights)?.writeTopic(sharedExchange, key) === false)
