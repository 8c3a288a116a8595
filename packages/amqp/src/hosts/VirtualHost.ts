/**
 * One virtual host, which applies changes to its topology and opens and ends its queues. `requests/` checks and stores the declarations and
 * bindings of clients.
 *
 * Durable things are kept first and then there: `HostPorts.keep` answers when a restart would know them. The others are there at once.
 * Whoever asks is answered by a callback, perhaps before the call returns. Callers have checked rights.
 */
import { randomUUID } from "node:crypto"
import { whenConfirmed } from "@effectmq/queues/Queue"
import type { DeadLetter, ForeignTopic, Publisher, Queue, QueueHost } from "@effectmq/queues/Queue"
import { amqpIdOf } from "@effectmq/schemas/metadata/AmqpDefinition"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import { AmqpError } from "../codec/ReplyCode.js"
import { AutoDeletions } from "../topology/AutoDeletions.js"
import { ConditionalDeletions, type DeleteConditions } from "./ConditionalDeletions.js"
import { giveRecent } from "../topology/giveRecent.js"
import { OpeningQueues } from "./OpeningQueues.js"
import { followPolicies, PolicyPass } from "./PolicyPass.js"
import { putExchange } from "./putExchange.js"
import { queueLocked } from "../queue/queueLocked.js"
import { Removals } from "../topology/Removals.js"
import { bind, unbind } from "./requests/bindingRequests.js"
import { declareQueue } from "./requests/declareQueue.js"
import { declareExchange, endExchange } from "./requests/exchangeRequests.js"
import type { RequestParts } from "./requests/RequestParts.js"
import { takeName } from "./takeName.js"
import { wakeQueues } from "./wakeQueues.js"
import { Suspensions } from "../topology/Binders.js"
import type { Binder, Binding } from "../exchanges/Binding.js"
import type { Definition, DefinitionChange, Policy, QueueDefinition } from "../topology/Definition.js"
import { Deletions } from "./Deletions.js"
import { typeOf } from "../topology/Equivalence.js"
import type { Exchange, ExchangeDeclaration, Route } from "../exchanges/Exchange.js"
import { checkPolicy, isSamePolicy, policyFor } from "../topology/Policies.js"
import type { TopicRights } from "../routing/Route.js"
import { sharedExchange } from "@effectmq/schemas/RoutingKey"
import { Router } from "../routing/Router.js"
import { type HostedQueue, isKept, Topology } from "../topology/Topology.js"
import { type Done, type HostPorts, storedOf, type TopicsLoad, UnknownOutcome } from "./HostPorts.js"
import type { HostPeers } from "./HostPeers.js"

export class VirtualHost implements QueueHost {
  readonly topology: Topology
  readonly router: Router
  readonly policies: Array<Policy> = []
  isRestoring = false
  /** Connections of this node that have opened it. */
  clientCount = 0
  /** In a cluster. */
  readonly peers?: HostPeers
  private readonly opening = new OpeningQueues((binding) => this.addBinding(binding))
  private readonly autoDeletions: AutoDeletions
  protected readonly deletions: Deletions
  protected readonly removals: Removals
  private readonly conditionalDeletions: ConditionalDeletions
  private readonly parts: RequestParts
  private readonly policyPass = new PolicyPass(() => followPolicies(this, this.ports, this.conditionalDeletions))
  /** Who is told when a queue has ended whose deletion is being stored. */
  private readonly endedByQueue = new Map<HostedQueue, Done<number>>()

  constructor(
    /** As clients say it: `/` for the tenant `default`. */
    readonly name: string,
    protected readonly ports: HostPorts
  ) {
    this.topology = new Topology(ports.random, ports.mayBind && new Suspensions(ports.mayBind, ports.onSuspended), ports.limits)
    this.router = new Router(this.topology, ports)
    this.removals = new Removals(this.topology, { leave: (gone) => this.leave(gone), endQueue: (one) => this.endQueue(one) })
    this.deletions = new Deletions(this.topology, ports.keep, this.removals, this.opening, ports.bindingsFrom)
    this.conditionalDeletions = new ConditionalDeletions(this)
    this.autoDeletions = new AutoDeletions(this.topology, this.router.gate, {
      isUsed: (exchange) => this.deletions.isUsed(exchange),
      awaitsBindings: ({ declaration }) => ports.awaitsBindings(declaration),
      end: (exchange) => endExchange(this.parts, exchange, true, () => {})
    })
    this.parts = {
      host: this,
      ports,
      deletions: this.deletions,
      removals: this.removals,
      opening: this.opening,
      put: (definition, done, isStored) => this.put(definition, done, isStored),
      leave: (bindings) => this.leave(bindings),
      openQueue: (definition, owner, done) => this.openQueue(definition, owner, done)
    }
  }

  /** It has no clients, no queues, and nothing else that only its memory holds. */
  get isIdle(): boolean {
    const { queuesByName, transientBindingCount, transientExchanges } = this.topology
    const count = this.clientCount + queuesByName.size + this.opening.size + transientExchanges.size + transientBindingCount
    return count === 0 && !this.removals.isClearing
  }

  get topicsLoad(): TopicsLoad | undefined {
    return this.ports.topicsLoad
  }

  get confirmsDeadLetters(): boolean {
    return this.topicsLoad?.isFull?.() === true || this.ports.forwarding?.pipeline.mayWait === true
  }

  get epoch(): number {
    return this.topology.epoch
  }

  /** All stored definitions are applied: queues may expire messages, and themselves. */
  restored(): void {
    this.isRestoring = false
    Array.from(wakeQueues(this.topology))
  }

  /** Its tenant is deleted, and with it what was durable. The rest goes too. */
  clear(): void {
    this.deleteQueues([...this.topology.queuesByName.values()].filter((hosted) => !isKept(hosted)))
    this.removals.clear()
  }

  /** The virtual host begins to apply a large change, or has caught up. */
  setBehind(isBehind: boolean): void {
    this.ports.expectBindings(isBehind)
    this.router.gate.setBehind(isBehind)
  }

  /** For a message whose key has been checked, these decide about its other spellings. Without an actor, the rules for all clients do. */
  spellingRightsOf(actor: Binder | undefined): TopicRights | undefined {
    const { anybody, mayWriteTopic } = this.ports
    if (actor === undefined) return anybody
    return { writeTopic: () => true, writeStream: (topic) => mayWriteTopic?.(actor, topic) !== false }
  }

  mayPublish(actor: Binder, exchange: string): boolean {
    return this.ports.mayPublish?.(actor, exchange) !== false
  }

  exchangeNamed(name: string): Exchange {
    const exchange = this.topology.exchange(name)
    if (exchange === undefined) throw new AmqpError("notFound", `no exchange '${name}' in vhost '${this.name}'`)
    return exchange
  }

  /** A queue that the connection may use. */
  queueNamed(name: string, connection: object | undefined): HostedQueue {
    const hosted = this.topology.hosted(name)
    if (hosted === undefined) throw new AmqpError("notFound", `no queue '${name}' in vhost '${this.name}'`)
    if (hosted.owner !== undefined && hosted.owner !== connection) throw queueLocked(this.name, name)
    return hosted
  }

  /** Calls back when the queue's counts are current, and confirmed to be those of its owner. */
  whenConfirmed(queue: Queue, callback: () => void): void {
    whenConfirmed(queue, this.ports.whenOwned, callback)
  }

  /** As `Router.route`. */
  route(exchange: Exchange, message: AmqpMessage, routingKey: string): Route {
    return this.router.route(exchange, message, routingKey)
  }

  /** As `Router.publish`, for the program that runs the broker: it may publish to every topic. */
  publish(exchange: Exchange, message: AmqpMessage, hasHeaders: boolean, publisher: Publisher | undefined, tag: number): number {
    return this.router.publish(exchange, message, hasHeaders, publisher, tag, undefined)
  }

  /** Where a publish to the topic goes, by the tenant's rules for rewriting. */
  rewritten(topic: string): string {
    return this.ports.rewritten(topic) ?? topic
  }

  declareExchange(declaration: ExchangeDeclaration, done: Done): void {
    declareExchange(this.parts, declaration, done)
  }

  /** What is not there is deleted already. */
  deleteExchange(name: string, ifUnused: boolean, done: Done): void {
    const exchange = this.topology.exchange(name)
    if (exchange === undefined) done(undefined)
    else endExchange(this.parts, exchange, ifUnused, done)
  }

  bind(binding: Binding, done: Done): void {
    bind(this.parts, binding, done)
  }

  /** The durable bindings that `act` makes between the same two ends are stored in one change, and fail together. */
  bindTogether(act: () => void): void {
    this.deletions.gather(act)
  }

  unbind(binding: Binding, done: Done): void {
    unbind(this.parts, binding, done)
  }

  /** Makes the policy or replaces it. */
  putPolicy(policy: Policy, done: Done): void {
    checkPolicy(policy)
    this.changePolicy("put", policy, done)
  }

  deletePolicy(name: string, done: Done, isOperator = false): void {
    const policy = this.policies.find((one) => isSamePolicy(one, { name, isOperator }))
    if (policy === undefined) done(undefined)
    else this.changePolicy("deleted", policy, done)
  }

  /** The topic that the queue would use though it was not made for it. */
  foreignTopic(definition: QueueDefinition): ForeignTopic | undefined {
    return typeOf(definition) === "stream" ? this.ports.foreignTopic(definition.name) : undefined
  }

  /** With the host's default type, where it names none and can have one. A queue that is there keeps its type. */
  withDefaultType(definition: QueueDefinition): QueueDefinition {
    const { arguments: given, autoDelete, durable, name } = definition
    const type = this.ports.defaultQueueType() ?? "classic"
    if (type === "classic" || given.has("x-queue-type") || !durable || autoDelete) return definition
    const known = this.topology.hosted(name)
    if (known !== undefined && typeOf(known.definition) !== type) return definition
    return { ...definition, arguments: new Map(given).set("x-queue-type", { type: "S", value: type }) }
  }

  /** `owner`: the connection that wants it for itself. */
  declareQueue(definition: QueueDefinition, owner: object | undefined, connection: object, done: Done<HostedQueue>): void {
    declareQueue(this.parts, definition, owner, connection, done)
  }

  /** Answers how many messages were ready. A durable queue stays as it is where its deletion cannot be stored. */
  deleteQueue(hosted: HostedQueue, done: Done<number>, conditions: DeleteConditions = {}): void {
    if (conditions.ifEmpty !== true && conditions.ifUnused !== true) this.removeQueue(hosted, done)
    else this.conditionalDeletions.run(hosted, conditions, (removed) => this.removeQueue(hosted, removed), done)
  }

  private removeQueue(hosted: HostedQueue, done: Done<number>): void {
    const { name } = hosted.definition
    this.opening.finish(name)
    if (this.deletions.defers("queue", name, done, () => this.removeQueue(hosted, done))) return
    if (hosted.isDeleted) return done(undefined, 0)
    if (!isKept(hosted)) return this.endQueue(hosted, done)
    this.endedByQueue.set(hosted, done)
    this.deletions.store(hosted, (error) => {
      this.endedByQueue.delete(hosted)
      // Usually `apply` has ended the queue by now, and has answered.
      if (hosted.isDeleted) return
      if (error === undefined) return this.endQueue(hosted, done)
      if (error instanceof UnknownOutcome) this.conditionalDeletions.withdraw(hosted, error)
      done(error)
    })
  }

  private endQueue(hosted: HostedQueue, done = this.endedByQueue.get(hosted)): void {
    this.removals.remove("queue", hosted.definition.name)
    const answer = () => done && this.removals.whenFree("queue", hosted.definition.name, () => done(undefined, ready))
    const ready: number = this.ports.endQueue(hosted.queue, () => queueMicrotask(answer))
    const open = (queue: QueueDefinition) => this.router.gate.isStopped || this.applyStored({ kind: "queue", queue }, () => {})
    this.removals.whenFree("queue", hosted.definition.name, () => this.opening.unblock(hosted.definition.name, open))
  }

  /** The connection ends: its exclusive queues are gone or abandoned when this returns. */
  release(connection: object): void {
    this.deleteQueues(this.topology.queuesOf(connection))
    this.topology.forgetOwner(connection)
  }

  protected deleteQueues(queues: ReadonlyArray<HostedQueue>): void {
    if (!this.removals.abandon(queues)) for (const hosted of queues) this.deleteQueue(hosted, () => {})
  }

  /** The work that has to be done in steps before the change is applied, if there is any. */
  stepsBefore(change: DefinitionChange): Iterable<void> | undefined {
    return takeName(this, this.removals, this.ports, change)
  }

  /** Takes a change that is kept already, or need not be: at the start, from another node, or from this one. */
  apply(given: DefinitionChange, done: Done = () => {}): void {
    const { change, definition } = given
    if (definition.kind === "queue" && this.opening.defers(definition.queue.name, () => this.apply(given, done))) return
    if (definition.kind === "policy") this.applyPolicy(change, definition.policy, done)
    else if (change === "put") this.put(definition, done)
    else {
      this.remove(definition)
      done(undefined)
    }
  }

  /** Takes a definition that was stored some time ago. An exchange or queue may have been deleted or replaced since. */
  applyStored(given: Definition, done: Done): void {
    const definition = given.kind === "exchange" || given.kind === "queue" ? storedOf(this.ports, given) : given
    if (definition === undefined) done(undefined)
    else this.apply({ change: "put", definition }, done)
  }

  deadLetter(letter: DeadLetter, publisher: Publisher | undefined, tag: number): void {
    if (publisher !== undefined && this.router.gate.isBehind) this.router.gate.pass(() => this.deadLetter(letter, publisher, tag))
    else if (this.ports.deadLetter === undefined) this.router.deadLetter(letter, publisher, tag)
    else this.ports.deadLetter(letter, publisher, tag)
  }

  /** It goes at once: its messages are not wanted any more, and no consumer may join it meanwhile. */
  ended(queue: Queue): void {
    this.opening.finish(queue.name)
    const hosted = this.topology.handleOf(queue)
    if (hosted === undefined || this.ports.isSpared(queue)) return
    if (isKept(hosted)) this.deletions.storeEnded(hosted)
    if (!hosted.isDeleted) this.endQueue(hosted)
  }

  private changePolicy(change: DefinitionChange["change"], policy: Policy, done: Done): void {
    const given = { change, definition: { kind: "policy", policy } } as const
    this.ports.keep([given], (error) => (error === undefined ? this.apply(given, done) : done(error)))
  }

  private put(definition: Exclude<Definition, { kind: "policy" }>, done: Done, isStored = true): void {
    switch (definition.kind) {
      case "exchange":
        this.removals.finish("exchange", definition.exchange.name)
        putExchange(this, definition.exchange, this.ports)
        break
      case "queue":
        return this.openQueue(definition.queue, undefined, (error) => done(error))
      case "binding": {
        if (isStored) this.deletions.noteStored(definition.binding)
        const again = () => this.put(definition, done, isStored)
        if (this.opening.defersBinding(definition.binding, again, () => done(undefined))) return
        if (isStored && this.opening.hasFailed(definition.binding)) this.opening.hold(definition.binding)
        else this.addBinding(definition.binding)
      }
    }
    done(undefined)
  }

  protected addBinding(binding: Binding): void {
    if (this.topology.bind(binding)) {
      if (binding.source === sharedExchange) this.ports.changed(binding, 1)
      giveRecent(this.topology, this.router, binding)
    } else if (this.topology.destinationOf(binding) !== undefined) this.topology.rebind(binding)
  }

  private remove(definition: Exclude<Definition, { kind: "policy" }>): void {
    switch (definition.kind) {
      case "exchange": {
        const { name } = definition.exchange
        if (this.topology.exchange(name)?.id === amqpIdOf(definition.exchange)) this.removals.remove("exchange", name)
        break
      }
      case "queue": {
        const hosted = this.topology.queuesByName.get(definition.queue.name)
        // A transient queue may have the name of a stored one that has no id.
        if (hosted !== undefined && isKept(hosted) && amqpIdOf(hosted.definition) === amqpIdOf(definition.queue))
          this.endQueue(hosted)
        this.autoDeletions.check([...this.opening.release(definition.queue.name)])
        break
      }
      case "binding":
        if (this.opening.cancel(definition.binding)) this.autoDeletions.check([definition.binding])
        if (!this.opening.hasFailed(definition.binding) && this.topology.unbind(definition.binding))
          this.leave([definition.binding])
        break
    }
  }

  /** Derives the settings of all queues again, after a default of the broker has changed. */
  reconfigureQueues(): void {
    this.policyPass.run(() => {})
  }

  private applyPolicy(change: DefinitionChange["change"], policy: Policy, done: Done): void {
    const at = this.policies.findIndex((one) => isSamePolicy(one, policy))
    if (at >= 0) this.policies.splice(at, 1)
    if (change === "put") this.policies.push(policy)
    this.policyPass.run(() => done(undefined))
  }

  private leave(bindings: ReadonlyArray<Binding>): void {
    for (const binding of bindings) if (binding.source === sharedExchange) this.ports.changed(binding, -1)
    this.autoDeletions.check(bindings)
  }

  protected openQueue(definition: QueueDefinition, owner: object | undefined, done: Done<HostedQueue>): void {
    const { name } = definition
    this.removals.finish("queue", name)
    if (this.opening.defers(name, () => this.openQueue(definition, owner, done))) return
    const known = this.topology.queuesByName.get(name)
    if (known && !isKept(known) && definition.durable && owner === undefined) this.opening.block(definition, this.ports)
    if (known !== undefined) return done(undefined, known)
    this.opening.begin(name, done)
    // An exclusive queue does not outlive its connection, whatever it says, so a crash must leave nothing of it.
    const opened = owner === undefined ? definition : { ...definition, durable: false }
    this.ports.openQueue(opened, policyFor(this.policies, definition), this, (queue) => {
      const hosted = queue && { id: amqpIdOf(definition) || randomUUID(), isDeleted: false, definition, queue, owner }
      if (hosted !== undefined) this.topology.addQueue(hosted)
      this.opening.end(name, hosted, definition.durable && owner === undefined)
    })
  }
}
