/**
 * Where one message goes: found through bindings, exchange to exchange, and through the alternate exchange of whoever took it nowhere.
 * One message enters a queue once, however many bindings lead there.
 */
import type { Queue } from "@effectmq/queues/Queue"
import { sharedExchange } from "@effectmq/schemas/RoutingKey"
import type { Binder, Binding } from "../exchanges/Binding.js"
import type { Exchange, Route } from "../exchanges/Exchange.js"
import type { Routed } from "../exchanges/Matcher.js"
import { work, workUnits } from "@effectmq/queues/scheduling/Work"

export interface Topology {
  readonly epoch: number
  exchange(name: string): Exchange | undefined
  queue(name: string): Queue | undefined
  /** Of a binding of `amq.topic`: those who made it have lost the right to its topics. */
  isSuspended?(binding: Binding): boolean
  /** Whether one of the users who made a binding of `amq.topic` may subscribe to this topic. */
  mayRead?(binding: Binding, topic: string): boolean
  /** Calls back whenever a queue or an exchange has been removed. */
  onRemoval?(listener: () => void): void
}

/** Whose message it is. */
export interface TopicRights {
  writeTopic(exchange: string, routingKey: string): boolean
  /** May it write to the topic of this name, as a Kafka or MQTT client would? A quiet check leaves no trace in the audit log. */
  writeStream?(topic: string, isQuiet?: boolean): boolean
  /** The publisher, for checks that run later or on another node. */
  readonly actor?: (() => Binder | undefined) | undefined
  /** Of a topic that was created for its stream: false if a rule denies it in particular. */
  writeOwnStream?(topic: string): boolean
}

/** True for a queue that is no stream. */
export const mayWriteTopicOf = ({ foreignTopic, ownTopic }: Queue, rights: TopicRights | undefined): boolean =>
  foreignTopic === undefined
    ? ownTopic === undefined || rights?.writeOwnStream?.(ownTopic) !== false
    : rights?.writeStream?.(foreignTopic) !== false

/** Decides, for one message that the broker passes on, whether an exchange or the topic of a stream accepts it. */
export interface Admission {
  /** `queue`: the stream whose topic it is. */
  admits(kind: "exchange" | "topic", name: string, queue?: string): boolean
}

export const admitsQueue = (admission: Admission | undefined, queue: Queue): boolean => {
  const topic = queue.foreignTopic ?? queue.ownTopic
  return topic === undefined || admission?.admits("topic", topic, queue.name) !== false
}

export interface RouteOptions {
  /** What refuses the message is left out, with all that is reached only through it. */
  readonly admission?: Admission | undefined
  /** The message under its other keys. Every key counts at every exchange. */
  readonly copies?: ReadonlyArray<Routed>
  /** `amq.topic` goes only by the keys that these allow. */
  readonly rights?: TopicRights | undefined
  /** Which of the bindings of `amq.topic` count. */
  readonly counts?: ((binding: Binding) => boolean) | undefined
}

export const findRoute = (topology: Topology, from: Exchange, routed: Routed, options: RouteOptions = {}): Route => {
  const { admission, copies = [], counts, rights } = options
  const queues = new Set<Queue>()
  const reached = new Set([from])
  let isKept = true
  let isShared = false
  let hasForeignTopic = false
  const reach = (name: string): void => {
    const exchange = topology.exchange(name)
    if (exchange !== undefined) reached.add(exchange)
  }
  const isLive = ({ destination, destinationKind }: Binding): boolean =>
    (destinationKind === "queue" ? topology.queue(destination) : topology.exchange(destination)) !== undefined
  const visit = (exchange: Exchange): void => {
    work.units += workUnits.frame * (1 + copies.length)
    const { matcher, name } = exchange
    if (!matcher.byKeyOnly) isKept = false
    const isAllowed = ({ routingKey }: Routed) => name !== sharedExchange || rights?.writeTopic(name, routingKey) !== false
    // Readers see the first key, whichever led the message to them.
    if (!isAllowed(routed) || admission?.admits("exchange", name) === false) return
    if (name === sharedExchange) isShared = true
    let isTaken = false
    const enter = (queue: Queue | undefined): void => {
      if (queue === undefined || !admitsQueue(admission, queue)) return
      queues.add(queue)
      if ((queue.foreignTopic ?? queue.ownTopic) !== undefined) hasForeignTopic = true
      isTaken = true
    }
    const follow = (binding: Binding): void => {
      work.units++
      if (name === sharedExchange && (counts?.(binding) === false || topology.isSuspended?.(binding) === true)) return
      const isToQueue = binding.destinationKind === "queue"
      const queue = isToQueue ? topology.queue(binding.destination) : undefined
      // A binding may outlast its destination for some turns, and must not keep a message from the alternate exchange.
      if ((isToQueue ? queue : topology.exchange(binding.destination)) === undefined) return
      isTaken = true
      if (isToQueue) enter(queue)
      else reach(binding.destination)
    }
    const match = (one: Routed): void =>
      name === "" ? enter(topology.queue(one.routingKey)) : matcher.match(one, follow, isLive)
    match(routed)
    if (matcher.byKeyOnly && matcher.ignoresKey !== true) for (const copy of copies) if (isAllowed(copy)) match(copy)
    if (!isTaken && exchange.alternate !== undefined) reach(exchange.alternate)
  }
  // The set grows while it is walked: chains of any length need no recursion.
  for (const exchange of reached) visit(exchange)
  return { epoch: topology.epoch, queues: [...queues], exchanges: [...reached], isShared, hasForeignTopic, isKept }
}
