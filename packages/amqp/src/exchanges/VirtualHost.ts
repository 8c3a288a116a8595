/**
 * One virtual host: declares, deletes and binds, finds the routes of messages, and is what its queues know of the world.
 *
 * Durable things are kept first and then there: `HostPorts.keep` answers when a restart would know them. The others are there at once.
 * Whoever asks is answered by a callback, perhaps before the call returns. Callers have checked rights.
 */
import type { AmqpMessage } from "../AmqpMessage.js"
import { AmqpError } from "../codec/ReplyCode.js"
import type { DeadLetter, Publisher, Queue, QueueDeclaration, QueueHost } from "../queue/Queue.js"
import { type Binding, bindingKey } from "./Binding.js"
import type { Definition, DefinitionChange, Policy, QueueDefinition } from "./Definitions.js"
import { checkSameExchange, checkSameQueue } from "./Equivalence.js"
import { checkExchange, type Exchange, type ExchangeDeclaration } from "./Exchange.js"
import { Gathering } from "./Gathering.js"
import { checkPolicy, isSamePolicy, policyFor } from "./Policies.js"
import { findRoute, mergeRoutes, type Route, sharedExchange } from "./Route.js"
import { RoutedMessage } from "./RoutedMessage.js"
import { type HostedQueue, Topology } from "./Topology.js"

export type Done<A = void> = (error: AmqpError | undefined, value?: A) => void

export interface HostPorts {
  readonly random: () => number
  /** Makes or opens a queue. @throws AmqpError where its arguments make no sense */
  readonly openQueue: (
    definition: QueueDefinition,
    policy: Policy | undefined,
    host: QueueHost,
    done: (queue: Queue | undefined) => void
  ) => void
  /** How a queue behaves under a policy. */
  readonly settingsOf: (definition: QueueDefinition, policy: Policy | undefined) => QueueDeclaration["settings"]
  /** Whether there may be such a queue, beside what its arguments say. @throws AmqpError */
  readonly checkQueue?: (definition: QueueDefinition) => void
  /** Keeps durable definitions, or forgets them. */
  readonly keep: (changes: ReadonlyArray<DefinitionChange>, done: Done) => void
  /** Ends a queue that is out of the topology already. Answers how many messages were ready. */
  readonly endQueue: (queue: Queue, done: () => void) => number
  /** Gives a message that passed `amq.topic` to the topics that all protocols share; answers how many took it, and tells `publisher` in any case. */
  readonly share: (message: AmqpMessage, publisher?: Publisher) => number
  /** Calls back when other nodes go by the bindings of `amq.topic` too. */
  readonly whenRouted?: ((callback: () => void) => void) | undefined
  /** Bindings of `amq.topic` may have changed. */
  readonly changed: () => void
  /** Gives the message to the exchange after that time. */
  readonly delay: (exchange: string, message: AmqpMessage, delayMs: number, publisher: Publisher | undefined, tag: number) => void
}

export class VirtualHost implements QueueHost {
  readonly topology: Topology
  readonly policies: Array<Policy> = []
  isRestoring = false
  /** Queues that are being opened, with who waits for them. */
  private readonly openingByName = new Map<string, Array<Done<HostedQueue>>>()

  constructor(
    /** As clients say it: `/` for the tenant `default`. */
    readonly name: string,
    private readonly ports: HostPorts
  ) {
    this.topology = new Topology(ports.random)
  }

  get epoch(): number {
    return this.topology.epoch
  }

  /** All stored definitions are applied: queues may expire messages, and themselves. */
  restored(): void {
    this.isRestoring = false
    for (const { queue } of this.topology.queuesByName.values()) if (queue.kind !== "stream") queue.configure(queue.settings)
  }

  /** Its tenant is deleted, and with it what was durable. The rest goes too. */
  clear(): void {
    const { exchangesByName, queuesByName } = this.topology
    for (const hosted of queuesByName.values()) if (!hosted.definition.durable) this.deleteQueue(hosted, () => {})
    for (const { declaration, name } of exchangesByName.values())
      if (!declaration.durable) this.deleteExchange(name, false, () => {})
  }

  exchangeNamed(name: string): Exchange {
    const exchange = this.topology.exchange(name)
    if (exchange === undefined) throw new AmqpError("notFound", `no exchange '${name}' in vhost '${this.name}'`)
    return exchange
  }

  /** A queue that the connection may use. */
  queueNamed(name: string, connection: object | undefined): HostedQueue {
    const hosted = this.topology.queuesByName.get(name)
    if (hosted === undefined) throw new AmqpError("notFound", `no queue '${name}' in vhost '${this.name}'`)
    if (hosted.owner !== undefined && hosted.owner !== connection) throw this.locked(name)
    return hosted
  }

  /** The route of a message by one key: kept where it is the same for all with that key. */
  route(exchange: Exchange, message: AmqpMessage, routingKey: string): Route {
    const kept = exchange.keptRoute(routingKey, this.topology.epoch)
    if (kept !== undefined) return kept
    const route = findRoute(this.topology, exchange, new RoutedMessage(message, routingKey))
    if (route.isKept) exchange.keepRoute(routingKey, route)
    return route
  }

  /**
   * Gives a message to its exchange; answers how many took it: 0 is unroutable, and then nobody tells the publisher. Else it is told
   * once, when all queues have the message.
   *
   * @param hasHeaders false where the message has none, so that nobody looks into them
   */
  publish(exchange: Exchange, message: AmqpMessage, hasHeaders: boolean, publisher: Publisher | undefined, tag: number): number {
    if (hasHeaders) return this.publishByHeaders(exchange, message, publisher, tag)
    return this.deliver(message, this.route(exchange, message, message.routingKey), publisher, tag)
  }

  /** Headers may name more keys (CC and BCC), of which BCC is not shown to anybody, and a delay. */
  private publishByHeaders(exchange: Exchange, given: AmqpMessage, publisher: Publisher | undefined, tag: number): number {
    const routed = new RoutedMessage(given, given.routingKey)
    const delayMs = exchange.isDelayed ? routed.delayMs() : 0
    if (delayMs > 0) {
      this.ports.delay(exchange.name, given, delayMs, publisher, tag)
      return 1
    }
    const { message, routingKeys } = routed.addressed()
    const first = this.route(exchange, message, given.routingKey)
    if (routingKeys.length === 0) return this.deliver(message, first, publisher, tag)
    const routes = [first, ...routingKeys.map((key) => this.route(exchange, message, key))]
    return this.deliver(message, mergeRoutes(routes), publisher, tag)
  }

  /** Puts a message into the queues of a route. */
  private deliver(message: AmqpMessage, route: Route, publisher: Publisher | undefined, tag: number): number {
    const { queues } = route
    const { length } = queues
    if (route.isShared && message.persistent && publisher !== undefined) return this.deliverShared(message, route, publisher, tag)
    const shared = route.isShared ? this.ports.share(message) : 0
    if (length === 1) {
      ;(queues[0] as Queue).publish(message, publisher, tag)
      return 1
    }
    if (length === 0) {
      if (shared > 0) publisher?.settled(tag, true)
      return shared
    }
    const all = publisher === undefined ? undefined : new Gathering(length, publisher, tag)
    for (let index = 0; index < length; index++) (queues[index] as Queue).publish(message, all, 0)
    return length
  }

  /** The confirm waits for subscribers of other protocols and nodes too. */
  private deliverShared(message: AmqpMessage, { queues }: Route, publisher: Publisher, tag: number): number {
    // Held up by one until it is known that anybody takes it.
    const all = new Gathering(queues.length + 2, publisher, tag)
    const count = this.ports.share(message, all) + queues.length
    for (const queue of queues) queue.publish(message, all, 0)
    if (count > 0) all.settled(0, true)
    return count
  }

  declareExchange(declaration: ExchangeDeclaration, done: Done): void {
    const known = this.topology.exchange(declaration.name)
    if (known !== undefined) {
      checkSameExchange(this.name, known.declaration, declaration)
      done(undefined)
      return
    }
    checkExchange(declaration)
    this.change({ change: "put", definition: { kind: "exchange", exchange: declaration } }, declaration.durable, done)
  }

  /** What is not there is deleted already. */
  deleteExchange(name: string, ifUnused: boolean, done: Done): void {
    const exchange = this.topology.exchange(name)
    if (exchange === undefined) {
      done(undefined)
      return
    }
    if (ifUnused && exchange.bindingsByKey.size > 0) {
      throw new AmqpError("preconditionFailed", `exchange '${name}' in vhost '${this.name}' in use`)
    }
    const { declaration } = exchange
    const bindings = [...exchange.bindingsByKey.values(), ...this.topology.bindingsTo("exchange", name)]
    this.changeAll(deletionOf({ kind: "exchange", exchange: declaration }, bindings), declaration.durable, done)
  }

  /** An equal binding may be stored with its arguments in another order, and so under another key. */
  private asKnown(binding: Binding): Binding {
    return this.topology.exchange(binding.source)?.bindingsByKey.get(bindingKey(binding)) ?? binding
  }

  bind(given: Binding, done: Done): void {
    const binding = this.asKnown(given)
    this.exchangeNamed(binding.source).matcher.check(binding)
    const { whenRouted } = this.ports
    const isShared = binding.source === sharedExchange && whenRouted !== undefined
    const bound: Done = isShared ? (error) => whenRouted(() => done(error)) : done
    this.change({ change: "put", definition: { kind: "binding", binding } }, this.isDurable(binding), bound)
  }

  unbind(given: Binding, done: Done): void {
    const binding = this.asKnown(given)
    this.change({ change: "deleted", definition: { kind: "binding", binding } }, this.isDurable(binding), done)
  }

  /** Makes the policy or replaces it. */
  putPolicy(policy: Policy, done: Done): void {
    checkPolicy(policy)
    this.change({ change: "put", definition: { kind: "policy", policy } }, true, done)
  }

  deletePolicy(name: string, done: Done, isOperator = false): void {
    const policy = this.policies.find((one) => isSamePolicy(one, { name, isOperator }))
    if (policy === undefined) done(undefined)
    else this.change({ change: "deleted", definition: { kind: "policy", policy } }, true, done)
  }

  /** `owner`: the connection that wants it for itself. */
  declareQueue(definition: QueueDefinition, owner: object | undefined, connection: object, done: Done<HostedQueue>): void {
    const { name } = definition
    const known = this.topology.queuesByName.get(name)
    if (known !== undefined) {
      if ((known.owner !== undefined && known.owner !== connection) || (known.owner === undefined) !== (owner === undefined)) {
        throw this.locked(name)
      }
      checkSameQueue(this.name, known.definition, definition)
      known.queue.touch()
      done(undefined, known)
      return
    }
    this.ports.settingsOf(definition, undefined)
    if (owner !== undefined) checkExclusive(definition)
    this.ports.checkQueue?.(definition)
    if (!definition.durable || owner !== undefined) {
      this.openQueue(definition, owner, done)
      return
    }
    this.ports.keep([{ change: "put", definition: { kind: "queue", queue: definition } }], (error) => {
      if (error !== undefined) done(error)
      else this.openQueue(definition, undefined, done)
    })
  }

  /** Answers how many messages were ready. */
  deleteQueue(hosted: HostedQueue, done: Done<number>): void {
    const { definition, owner, queue } = hosted
    if (this.topology.queuesByName.get(definition.name) !== hosted) {
      done(undefined, 0)
      return
    }
    const isKept = definition.durable && owner === undefined
    const bindings = this.topology.removeQueue(definition.name)
    this.leave(bindings)
    let waits = isKept ? 2 : 1
    let failure: AmqpError | undefined
    const finish = (error?: AmqpError): void => {
      failure ??= error
      if (--waits === 0) done(failure, ready)
    }
    const ready = this.ports.endQueue(queue, () => queueMicrotask(finish))
    if (isKept) this.ports.keep(deletionOf({ kind: "queue", queue: definition }, bindings), finish)
  }

  /** The connection ends: its exclusive queues are gone when this returns. */
  release(connection: object): void {
    for (const hosted of this.topology.queuesByName.values()) if (hosted.owner === connection) this.deleteQueue(hosted, () => {})
  }

  /** Takes a change that is kept already, or need not be: at the start, from another node, or from this one. */
  apply({ change, definition }: DefinitionChange, done: Done = () => {}): void {
    if (change === "put") this.put(definition, done)
    else {
      this.remove(definition)
      done(undefined)
    }
  }

  deadLetter({ mayEnter, message, routingKeys }: DeadLetter, publisher: Publisher | undefined, tag: number): void {
    const exchange = this.topology.exchange(message.exchange)
    const route = exchange && mergeRoutes(routingKeys.map((key) => this.route(exchange, message, key)))
    const queues = route?.queues.filter(({ name }) => mayEnter(name)) ?? []
    const taken = route === undefined ? 0 : this.deliver(message, { ...route, queues }, publisher, tag)
    if (taken === 0) publisher?.settled(tag, false)
  }

  ended(queue: Queue): void {
    const hosted = this.topology.queuesByName.get(queue.name)
    if (hosted?.queue === queue) this.deleteQueue(hosted, () => {})
  }

  private change(change: DefinitionChange, isDurable: boolean, done: Done): void {
    this.changeAll([change], isDurable, done)
  }

  /** Keeps them where they are durable, then makes them so. */
  private changeAll(changes: ReadonlyArray<DefinitionChange>, isDurable: boolean, done: Done): void {
    const apply = (): void => {
      let open = changes.length
      for (const change of changes) this.apply(change, () => --open === 0 && done(undefined))
    }
    if (isDurable) this.ports.keep(changes, (error) => (error === undefined ? apply() : done(error)))
    else apply()
  }

  private put(definition: Definition, done: Done): void {
    const { topology } = this
    switch (definition.kind) {
      case "exchange":
        if (topology.exchange(definition.exchange.name) === undefined)
          this.followPolicy(topology.addExchange(definition.exchange))
        break
      case "queue":
        this.openQueue(definition.queue, undefined, (error) => done(error))
        return
      case "binding": {
        const { destination, destinationKind } = definition.binding
        const opening = destinationKind === "queue" ? this.openingByName.get(destination) : undefined
        if (opening !== undefined) {
          opening.push(() => this.put(definition, done))
          return
        }
        if (topology.bind(definition.binding)) {
          if (definition.binding.source === sharedExchange) this.ports.changed()
          this.giveRecent(definition.binding)
        }
        break
      }
      case "policy":
        this.forgetPolicy(definition.policy)
        this.policies.push(definition.policy)
        this.followPolicies()
        break
    }
    done(undefined)
  }

  private remove(definition: Definition): void {
    switch (definition.kind) {
      case "exchange":
        this.leave(this.topology.removeExchange(definition.exchange.name))
        break
      case "queue": {
        const hosted = this.topology.queuesByName.get(definition.queue.name)
        // One that lives in memory only may have the name of one that was kept.
        if (hosted === undefined || hosted.owner !== undefined || !hosted.definition.durable) break
        this.leave(this.topology.removeQueue(definition.queue.name))
        this.ports.endQueue(hosted.queue, () => {})
        break
      }
      case "binding":
        if (this.topology.unbind(definition.binding)) this.leave([definition.binding])
        break
      case "policy":
        this.forgetPolicy(definition.policy)
        this.followPolicies()
        break
    }
  }

  private forgetPolicy(policy: Policy): void {
    const at = this.policies.findIndex((one) => isSamePolicy(one, policy))
    if (at >= 0) this.policies.splice(at, 1)
  }

  /** An exchange that remembers gives a new binding what it had last. */
  private giveRecent({ destination, destinationKind, source }: Binding): void {
    const recent = this.topology.exchange(source)?.matcher.recent?.() ?? []
    const exchange = destinationKind === "exchange" ? this.topology.exchange(destination) : undefined
    const queue = destinationKind === "queue" ? this.topology.queue(destination) : undefined
    for (const message of recent) {
      if (exchange !== undefined) this.publish(exchange, message, false, undefined, 0)
      else queue?.publish(message, undefined, 0)
    }
  }

  /** Bindings went: an exchange with auto-delete goes with its last one. */
  private leave(bindings: ReadonlyArray<Binding>): void {
    if (bindings.some(({ source }) => source === sharedExchange)) this.ports.changed()
    for (const { source } of bindings) {
      const exchange = this.topology.exchange(source)
      if (exchange?.declaration.autoDelete === true && exchange.bindingsByKey.size === 0)
        this.deleteExchange(source, false, () => {})
    }
  }

  private openQueue(definition: QueueDefinition, owner: object | undefined, done: Done<HostedQueue>): void {
    const { name } = definition
    const known = this.topology.queuesByName.get(name)
    if (known !== undefined) {
      done(undefined, known)
      return
    }
    const waiting = this.openingByName.get(name)
    if (waiting !== undefined) {
      waiting.push(done)
      return
    }
    const answered = [done]
    this.openingByName.set(name, answered)
    // An exclusive queue does not outlive its connection, whatever it says, so a crash must leave nothing of it.
    const opened = owner === undefined ? definition : { ...definition, durable: false }
    this.ports.openQueue(opened, policyFor(this.policies, definition), this, (queue) => {
      this.openingByName.delete(name)
      const hosted = queue && { definition, queue, owner }
      if (hosted !== undefined) this.topology.addQueue(hosted)
      const error = hosted === undefined ? new AmqpError("internalError", `queue '${name}' cannot be opened`) : undefined
      for (const answer of answered) answer(error, hosted)
    })
  }

  private followPolicies(): void {
    for (const { definition, queue } of this.topology.queuesByName.values()) {
      queue.configure(this.ports.settingsOf(definition, policyFor(this.policies, definition)))
    }
    for (const exchange of this.topology.exchangesByName.values()) this.followPolicy(exchange)
    this.topology.epoch++
  }

  private followPolicy(exchange: Exchange): void {
    const alternate = policyFor(this.policies, exchange.declaration)?.definition.get("alternate-exchange")
    exchange.policyAlternate = alternate?.type === "S" ? alternate.value : undefined
  }

  private isDurable({ source, destination, destinationKind }: Binding): boolean {
    if (this.topology.exchange(source)?.declaration.durable !== true) return false
    if (destinationKind === "exchange") return this.topology.exchange(destination)?.declaration.durable === true
    const hosted = this.topology.queuesByName.get(destination)
    return hosted?.definition.durable === true && hosted.owner === undefined
  }

  private locked(name: string): AmqpError {
    return new AmqpError(
      "resourceLocked",
      `cannot obtain exclusive access to locked queue '${name}' in vhost '${this.name}'. It could be originally declared on ` +
        "another connection or the exclusive property value does not match that of the original declaration."
    )
  }
}

const checkExclusive = ({ arguments: given, name }: QueueDefinition): void => {
  const type = given.get("x-queue-type")?.value ?? "classic"
  if (type === "classic") return
  throw new AmqpError(
    "preconditionFailed",
    `invalid property 'exclusive-owner' for queue '${name}' of queue type ${String(type)}`
  )
}

/** An object goes with its bindings. */
const deletionOf = (definition: Definition, bindings: ReadonlyArray<Binding>): ReadonlyArray<DefinitionChange> => [
  { change: "deleted", definition },
  ...bindings.map((binding) => ({ change: "deleted", definition: { kind: "binding", binding } }) as const)
]
