/**
 * The exchanges, queues and bindings of one virtual host in memory, and nothing but that: who may change them and what is kept of them
 * is `VirtualHost`'s business.
 *
 * Invariants: a binding has both its ends, unless the removal of one has left it for later (see `Removals`); `epoch` grows with every change
 * that may lead a message elsewhere.
 */
import type { Queue } from "@effectmq/queues/Queue"
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import { queueChanges } from "@effectmq/queues/scheduling/QueueChanges"
import { type Binding, bindingKey } from "../exchanges/Binding.js"
import type { DefinitionChange, QueueDefinition } from "./Definition.js"
import { Exchange, type ExchangeDeclaration } from "../exchanges/Exchange.js"
import type { Topology as Routes } from "../routing/Route.js"
import type { Field, FieldTable } from "../codec/FieldTable.js"
import type { Suspensions } from "./Binders.js"
import { checkLimit, type HostLimits, limits } from "../limits.js"

/** The handle of one queue. A later queue of its name has another handle, so code that waits keeps the handle instead of the name. */
export interface HostedQueue {
  readonly id: string
  /** Set when it leaves the topology. */
  isDeleted: boolean
  /** Set when it has ended for clients and waits for its turn to leave the topology. */
  isAbandoned?: boolean
  /** Set when the admin API first asks for its rates. */
  samples?: { changesOf<A extends Readonly<Record<string, number>>>(totals: A, nowMs: number): A }
  readonly definition: QueueDefinition
  readonly queue: Queue
  /** The connection that has an exclusive queue; undefined: it is for all. */
  readonly owner: object | undefined
}

/** Whether its definition is stored. An exclusive queue does not outlive its connection. */
export const isKept = ({ definition, owner }: HostedQueue): boolean => definition.durable && owner === undefined

/** Whether the queue can end by itself: when it is unused, or as a stream whose topic is deleted. */
export const mayEnd = ({ definition, queue }: HostedQueue): boolean =>
  definition.autoDelete || queue.settings.expiresMs !== undefined || queue.kind === "stream"

/** What `amq.*` a virtual host is born with. */
const bornExchanges: ReadonlyArray<readonly [name: string, type: string]> = [
  ["", "direct"],
  ["amq.direct", "direct"],
  ["amq.fanout", "fanout"],
  ["amq.headers", "headers"],
  ["amq.match", "headers"],
  ["amq.topic", "topic"]
]

const destinationKey = (kind: Binding["destinationKind"], name: string): string => `${kind}/${name}`

const fieldBytesOf = (field: Field): number => {
  if (field.type === "F") return 64 + argumentBytesOf(field.value)
  if (field.type === "A") return field.value.reduce((sum, one) => sum + fieldBytesOf(one), 64)
  return 64 + (typeof field.value === "string" || Buffer.isBuffer(field.value) ? field.value.length : 0)
}

/** About what a decoded table costs to keep. */
const argumentBytesOf = (table: FieldTable): number => {
  let bytes = 0
  for (const [name, field] of table) bytes += name.length + fieldBytesOf(field)
  return bytes
}

export class Topology implements Routes {
  epoch = 1
  /** Told of each change, once it is made. */
  watcher: ((change: DefinitionChange, hosted?: HostedQueue) => void) | undefined = undefined
  /** The same for counters and events. Unlike `watcher`, it is not told when a binding only gets other binders. */
  observer: Topology["watcher"] = undefined
  bindingCount = 0
  /** Of all objects, by `argumentBytesOf`. */
  argumentBytes = 0
  private readonly removalListeners: Array<() => void> = []
  private transientQueueCount = 0
  readonly transientExchanges = new Set<Exchange>()
  private readonly transientBindingKeys = new Set<string>()
  private readonly queuesByOwner = new Map<object, Set<HostedQueue>>()
  readonly exchangesByName = new Map<string, Exchange>()
  readonly queuesByName = new Map<string, HostedQueue>()
  /** The number of queues without an owner in each shard group. The key undefined stands for the group of the virtual host. */
  readonly sharedQueueCountsByGroup = new Map<number | undefined, number>()
  /** Exchanges that have ended for clients, and wait for `removeExchange`. */
  readonly abandonedExchangesByName = new Map<string, Exchange>()
  /** Removed exchanges that are still the source of bindings. */
  private readonly removedByName = new Map<string, Exchange>()
  private readonly bindingsByDestination = new Map<string, LargeMap<string, Binding>>()

  constructor(
    private readonly random: () => number,
    private readonly suspensions?: Suspensions,
    private readonly limits?: () => HostLimits
  ) {
    for (const [name, type] of bornExchanges) {
      this.addExchange({ name, type, durable: true, autoDelete: false, internal: false, arguments: new Map() })
    }
  }

  get transientBindingCount(): number {
    return this.transientBindingKeys.size
  }

  exchange(name: string): Exchange | undefined {
    return this.exchangesByName.get(name)
  }

  queue(name: string): Queue | undefined {
    return this.hosted(name)?.queue
  }

  /** The queue that clients find under the name. */
  hosted(name: string): HostedQueue | undefined {
    const hosted = this.queuesByName.get(name)
    return hosted?.isAbandoned === true ? undefined : hosted
  }

  /** The handle of the queue, unless that has been deleted. */
  handleOf(queue: Queue): HostedQueue | undefined {
    const hosted = this.queuesByName.get(queue.name)
    return hosted?.queue === queue ? hosted : undefined
  }

  destinationOf({ destination, destinationKind }: Binding): HostedQueue | Exchange | undefined {
    return (destinationKind === "queue" ? this.queuesByName : this.exchangesByName).get(destination)
  }

  /** Whether both its ends outlive a restart. */
  isDurable(binding: Binding): boolean {
    const end = this.destinationOf(binding)
    if (end === undefined || this.exchange(binding.source)?.declaration.durable !== true) return false
    return end instanceof Exchange ? end.declaration.durable : isKept(end)
  }

  isSuspended(binding: Binding): boolean {
    return this.suspensions?.has(binding) === true
  }

  mayRead(binding: Binding, topic: string): boolean {
    return this.suspensions?.mayRead(binding, topic) !== false
  }

  /** Rights may have changed. */
  reviewRights(): void {
    this.suspensions?.forget()
    this.epoch++
  }

  /** Takes over the binders of a binding that is there already. */
  rebind(binding: Binding): void {
    const known = this.exchange(binding.source)?.bindingsByKey.get(bindingKey(binding))
    if (known === undefined || JSON.stringify(known.binders) === JSON.stringify(binding.binders)) return
    known.binders = binding.binders
    this.watcher?.({ change: "put", definition: { kind: "binding", binding: known } })
    this.epoch++
  }

  onRemoval(listener: () => void): void {
    this.removalListeners.push(listener)
  }

  private announce(change: DefinitionChange, hosted?: HostedQueue): void {
    if (change.change === "deleted" && change.definition.kind !== "binding")
      for (const removed of this.removalListeners) removed()
    this.watcher?.(change, hosted)
    this.observer?.(change, hosted)
  }

  addExchange(declaration: ExchangeDeclaration): Exchange {
    return this.enterExchange(new Exchange(declaration, this.random))
  }

  /**
   * Gives the name of an exchange to another one. The bindings to it stay, and with `keepsOutgoing`, which requires the same type, so do those
   * from it. Bindings that stay cost no time and are not announced.
   */
  replaceExchange(known: Exchange, declaration: ExchangeDeclaration, keepsOutgoing: boolean): Exchange {
    if (!keepsOutgoing) for (const binding of known.bindingsByKey.values()) this.unbind(binding)
    const successor = new Exchange(declaration, this.random, keepsOutgoing ? known : undefined)
    this.leaveExchange(known)
    return this.enterExchange(successor)
  }

  private enterExchange(exchange: Exchange): Exchange {
    const { declaration } = exchange
    this.exchangesByName.set(declaration.name, exchange)
    if (!declaration.durable) this.transientExchanges.add(exchange)
    this.argumentBytes += argumentBytesOf(declaration.arguments)
    this.epoch++
    this.announce({ change: "put", definition: { kind: "exchange", exchange: declaration } })
    return exchange
  }

  private countQueue(hosted: HostedQueue, change: 1 | -1): void {
    if (!isKept(hosted)) this.transientQueueCount += change
    if (hosted.owner !== undefined) return
    const group = hosted.definition.placement?.group
    this.sharedQueueCountsByGroup.set(group, (this.sharedQueueCountsByGroup.get(group) ?? 0) + change)
  }

  addQueue(hosted: HostedQueue): void {
    this.queuesByName.set(hosted.definition.name, hosted)
    this.countQueue(hosted, 1)
    queueChanges.count++
    this.argumentBytes += argumentBytesOf(hosted.definition.arguments)
    const { owner } = hosted
    if (owner !== undefined) this.queuesByOwner.set(owner, (this.queuesByOwner.get(owner) ?? new Set<HostedQueue>()).add(hosted))
    this.epoch++
    this.announce({ change: "put", definition: { kind: "queue", queue: hosted.definition } }, hosted)
  }

  /** The exclusive queues of a connection. */
  queuesOf(owner: object): ReadonlyArray<HostedQueue> {
    return [...(this.queuesByOwner.get(owner) ?? [])]
  }

  /** Forgets which queues an ended connection has. */
  forgetOwner(owner: object): void {
    this.queuesByOwner.delete(owner)
  }

  /** @throws AmqpError where the virtual host has no room for another such object */
  checkRoom(kind: "queue" | "exchange" | "binding", given: FieldTable, isDurable: boolean): void {
    const { argumentBytesMax = limits.argumentBytesMax, transientQueuesMax = limits.transientQueuesMax } = this.limits?.() ?? {}
    if (given.size > 0)
      checkLimit(
        this.argumentBytes + argumentBytesOf(given),
        argumentBytesMax,
        "bytes of arguments in a vhost",
        "amqp.argumentBytesMax"
      )
    if (isDurable) return
    const count =
      kind === "queue"
        ? this.transientQueueCount
        : (kind === "binding" ? this.transientBindingKeys : this.transientExchanges).size
    checkLimit(
      count + 1,
      transientQueuesMax * (kind === "binding" ? 5 : 1),
      `transient ${kind}s in a vhost`,
      "amqp.transientQueuesMax"
    )
  }

  /** Hides all transient exchanges, but announces nothing. The caller must remove each of them before its name is used again. */
  abandonTransientExchanges(): void {
    for (const exchange of this.transientExchanges) {
      exchange.isDeleted = true
      this.exchangesByName.delete(exchange.name)
      this.abandonedExchangesByName.set(exchange.name, exchange)
    }
    this.transientExchanges.clear()
    this.epoch++
  }

  /** Answers the bindings that went with it. If it has more than `bindingsMax`, they all stay, and the caller must unbind them. */
  removeExchange(name: string, bindingsMax = Number.POSITIVE_INFINITY): ReadonlyArray<Binding> {
    const exchange = this.exchangesByName.get(name) ?? this.abandonedExchangesByName.get(name)
    if (exchange === undefined) return []
    const gone = this.bindingCountOf("exchange", name) > bindingsMax ? [] : this.bindingsOf("exchange", name)
    for (const binding of gone) this.unbind(binding)
    if (exchange.bindingsByKey.size > 0) this.removedByName.set(name, exchange)
    this.leaveExchange(exchange)
    return gone
  }

  private leaveExchange(exchange: Exchange): void {
    this.exchangesByName.delete(exchange.name)
    this.abandonedExchangesByName.delete(exchange.name)
    exchange.isDeleted = true
    this.transientExchanges.delete(exchange)
    this.argumentBytes -= argumentBytesOf(exchange.declaration.arguments)
    this.epoch++
    this.announce({ change: "deleted", definition: { kind: "exchange", exchange: exchange.declaration } })
  }

  /** Answers the bindings that went with it. If it has more than `bindingsMax`, they all stay, and the caller must unbind them. */
  removeQueue(name: string, bindingsMax = Number.POSITIVE_INFINITY): ReadonlyArray<Binding> {
    const hosted = this.queuesByName.get(name)
    if (hosted === undefined) return []
    this.queuesByName.delete(name)
    hosted.isDeleted = true
    this.countQueue(hosted, -1)
    this.argumentBytes -= argumentBytesOf(hosted.definition.arguments)
    const { owner } = hosted
    const owned = owner && this.queuesByOwner.get(owner)
    owned?.delete(hosted)
    if (owner !== undefined && owned?.size === 0) this.queuesByOwner.delete(owner)
    const gone = this.bindingCountTo("queue", name) > bindingsMax ? [] : this.bindingsTo("queue", name)
    for (const binding of gone) this.unbind(binding)
    this.epoch++
    this.announce({ change: "deleted", definition: { kind: "queue", queue: hosted.definition } }, hosted)
    return gone
  }

  bindingsTo(kind: Binding["destinationKind"], name: string): ReadonlyArray<Binding> {
    return this.bindingsByDestination.get(destinationKey(kind, name))?.valueArray() ?? []
  }

  /** The same without a copy. Bindings may come and go during the iteration. */
  eachBindingTo(kind: Binding["destinationKind"], name: string): Iterable<Binding> {
    return this.bindingsByDestination.get(destinationKey(kind, name))?.values() ?? []
  }

  /** Includes the bindings that a removed object has left. Bindings may come and go during the iteration. */
  *eachBinding(): Generator<Binding> {
    for (const bindings of this.bindingsByDestination.values()) yield* bindings.values()
  }

  bindingCountTo(kind: Binding["destinationKind"], name: string): number {
    return this.bindingsByDestination.get(destinationKey(kind, name))?.size ?? 0
  }

  /** The bindings from and to an object, which may have been removed. */
  bindingsOf(kind: Binding["destinationKind"], name: string): Array<Binding> {
    const source = kind === "exchange" ? this.sourceNamed(name) : undefined
    return (source?.bindingsByKey.valueArray() ?? []).concat(this.bindingsTo(kind, name))
  }

  /** The same without a copy. Bindings may come and go during the iteration. */
  *eachBindingOf(kind: Binding["destinationKind"], name: string): Generator<Binding> {
    if (kind === "exchange") yield* this.sourceNamed(name)?.bindingsByKey.values() ?? []
    yield* this.eachBindingTo(kind, name)
  }

  /** A binding from an exchange to itself counts twice. */
  bindingCountOf(kind: Binding["destinationKind"], name: string): number {
    const source = kind === "exchange" ? this.sourceNamed(name) : undefined
    return (source?.bindingsByKey.size ?? 0) + this.bindingCountTo(kind, name)
  }

  private sourceNamed(name: string): Exchange | undefined {
    return this.exchange(name) ?? this.abandonedExchangesByName.get(name) ?? this.removedByName.get(name)
  }

  /** False where it was there already, or one of its ends is not. */
  bind(binding: Binding): boolean {
    const { destination, destinationKind } = binding
    const isThere = destinationKind === "queue" ? this.queuesByName.has(destination) : this.exchangesByName.has(destination)
    const identity = bindingKey(binding)
    if (!isThere || this.exchange(binding.source)?.bind(binding, identity) !== true) return false
    const key = destinationKey(destinationKind, destination)
    const bindings = this.bindingsByDestination.get(key) ?? new LargeMap<string, Binding>()
    this.bindingsByDestination.set(key, bindings.set(identity, binding))
    this.bindingCount++
    if (!this.isDurable(binding)) this.transientBindingKeys.add(identity)
    this.argumentBytes += argumentBytesOf(binding.arguments)
    this.epoch++
    this.announce({ change: "put", definition: { kind: "binding", binding } })
    return true
  }

  unbind(binding: Binding): boolean {
    const identity = bindingKey(binding)
    const source = this.sourceNamed(binding.source)
    if (source?.unbind(binding, identity) !== true) return false
    if (source.isDeleted && source.bindingsByKey.size === 0) this.removedByName.delete(source.name)
    const key = destinationKey(binding.destinationKind, binding.destination)
    const bindings = this.bindingsByDestination.get(key)
    bindings?.delete(identity)
    this.bindingCount--
    this.transientBindingKeys.delete(identity)
    this.argumentBytes -= argumentBytesOf(binding.arguments)
    if (bindings?.size === 0) this.bindingsByDestination.delete(key)
    this.epoch++
    this.announce({ change: "deleted", definition: { kind: "binding", binding } })
    return true
  }
}
