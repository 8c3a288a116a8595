/**
 * A copy of a virtual host for the clients of another node. It routes by itself and reaches each queue directly; changes are the home's to make.
 *
 * It ends with its link to the home, and so do its clients' connections.
 */
import type { NodeLink } from "@effectmq/network/NodeTransport"
import type { Publisher, Queue } from "@effectmq/queues/Queue"
import { RemoteQueue } from "@effectmq/queues/RemoteQueue"
import { Wire, type WireHandler } from "@effectmq/queues/Wire"
import type { WritePressure } from "@effectmq/queues/WritePressure"
import { FromHome, type FromMirror, type MirrorCall, type SentQueue } from "@effectmq/schemas/rpc/HostLink"
import { runInSteps } from "@effectmq/schemas/Ticks"
import type { Binder } from "../../exchanges/Binding.js"
import type { AmqpMessage } from "../../AmqpMessage.js"
import { AmqpError } from "../../codec/ReplyCode.js"
import type { Binding } from "../../exchanges/Binding.js"
import type { Definition, QueueDefinition } from "../../exchanges/Definitions.js"
import type { ExchangeDeclaration } from "../../exchanges/Exchange.js"
import type { HostPeers } from "../../exchanges/HostPeers.js"
import { policyFor } from "../../exchanges/Policies.js"
import { RecentHistoryMatcher } from "../../exchanges/RecentHistoryMatcher.js"
import type { HostedQueue } from "../../exchanges/Topology.js"
import { type Done, type HostPorts, VirtualHost } from "../../exchanges/VirtualHost.js"
import { declarationOf } from "../../queue/QueueArguments.js"
import type { DeleteConditions } from "../ConditionalDeletions.js"
import { bindingsAtOnceMax } from "../Removals.js"
import type { GroupQueues } from "./GroupQueues.js"
import { fromSent, fromSentError, toSent } from "./sentDefinitions.js"

export interface MirrorPorts {
  readonly group: GroupQueues
  /** For delayed messages on their way to the home. */
  readonly pressure: WritePressure
  ready(): void
  ended(): void
  reply(host: VirtualHost, message: AmqpMessage): void
}

/** Owns the exclusive queues of other nodes' connections. */
const stranger = {}

/** A declaration that waits for the home's answer. It succeeds even if another client deletes the declared queue before the answer arrives. */
interface Declaration {
  readonly name: string
  deleted?: HostedQueue | undefined
}

export class MirrorHost extends VirtualHost implements WireHandler<FromHome> {
  private wire: Wire<FromMirror, FromHome> | undefined
  private readonly calls = new Map<number, Done>()
  private readonly declarations = new Set<Declaration>()
  private readonly numbersByOwner = new Map<object, number>()
  private readonly ownersByNumber = new Map<number, object>()
  private lastNumber = 0
  override readonly peers: HostPeers = {
    group: () => this.mirror.group.groupId,
    replyTo: (group) => (message) => this.sendIfRoom({ is: "reply", group }, message)
  }
  /** It has the definitions that existed when it connected. */
  private isReady = false
  private homeTakesWants = false
  /** Only the home can have a queue opened. The proxy calls this after each failed try, so a request may be dropped. */
  private readonly want = (name: string): void => {
    if (this.homeTakesWants) this.sendIfRoom({ is: "want", name })
  }

  constructor(
    name: string,
    ports: HostPorts,
    private readonly tenant: string,
    private readonly mirror: MirrorPorts
  ) {
    super(name, { ...ports, delay: (...given) => this.delay(...given) })
  }

  connected(stream: NodeLink): Wire<FromMirror, FromHome> {
    this.wire = new Wire(stream, this.mirror.group.time, this, FromHome)
    this.wire.control({ is: "hello", tenant: this.tenant, knowsBehind: true })
    this.mirror.group.server.localUsers.add(this)
    return this.wire
  }

  uses(queue: Queue): boolean {
    return this.topology.handleOf(queue) !== undefined
  }

  close(reason: string): void {
    this.wire?.close(reason)
  }

  override declareExchange(exchange: ExchangeDeclaration, done: Done): void {
    this.call({ is: "put", definition: toSent({ kind: "exchange", exchange }) }, done)
  }

  override deleteExchange(name: string, ifUnused: boolean, done: Done): void {
    this.call({ is: "delete-exchange", name, id: this.topology.exchange(name)?.id, ifUnused }, done)
  }

  override bind(binding: Binding, done: Done): void {
    this.call({ is: "put", ...this.sentBinding(binding) }, done)
  }

  override unbind(binding: Binding, done: Done): void {
    this.call({ is: "unbind", ...this.sentBinding(binding) }, done)
  }

  override declareQueue(queue: QueueDefinition, owner: object | undefined, _: object, done: Done<HostedQueue>): void {
    const { name } = queue
    const declare = (): void => {
      const declaration: Declaration = { name }
      this.declarations.add(declaration)
      this.call({ is: "put", definition: toSent({ kind: "queue", queue }), owner: owner && this.numberOf(owner) }, (error) => {
        this.declarations.delete(declaration)
        const hosted = this.topology.queuesByName.get(name) ?? declaration.deleted
        if (error !== undefined || hosted !== undefined) done(error, hosted)
        else done(new AmqpError("notFound", `no queue '${name}' in vhost '${this.name}'`))
      })
    }
    const known = this.topology.queuesByName.get(name)
    // The cancel of its last consumer must not be overtaken.
    if (known?.definition.autoDelete === true && known.queue.whenCurrent !== undefined) known.queue.whenCurrent(declare)
    else declare()
  }

  override deleteQueue({ definition, id, queue }: HostedQueue, done: Done<number>, conditions?: DeleteConditions): void {
    const { ready } = queue.counts()
    this.call({ is: "delete-queue", name: definition.name, id, ...conditions }, (error) => done(error, ready))
  }

  override release(connection: object): void {
    const owner = this.numbersByOwner.get(connection)
    if (owner === undefined) return
    this.numbersByOwner.delete(connection)
    this.ownersByNumber.delete(owner)
    this.wire?.control({ is: "release", owner })
  }

  control(received: FromHome, message: AmqpMessage | undefined): void {
    switch (received.is) {
      case "put": {
        const definition = fromSent(received.definition)
        if (this.isReady && definition.kind === "binding") this.ports.binders?.note(definition.binding)
        return this.added(definition, received.queue)
      }
      case "deleted":
        return this.removed(fromSent(received.definition))
      case "ready":
        this.isReady = true
        this.homeTakesWants = received.takesWants === true
        return this.mirror.ready()
      case "behind":
        return this.router.gate.setBehind(received.isBehind)
      case "mark": {
        const { ports, wire } = this
        const marked = () => wire?.control({ is: "marked", mark: received.mark })
        return ports.binders === undefined ? marked() : ports.binders.whenCurrent(marked)
      }
      case "reply":
        return message && this.mirror.reply(this, message)
      case "answer": {
        const done = this.calls.get(received.call)
        this.calls.delete(received.call)
        done?.(received.error && fromSentError(received.error))
      }
    }
  }

  closed(): void {
    this.router.gate.stop()
    this.mirror.group.server.localUsers.delete(this)
    this.mirror.ended()
    for (const done of this.calls.values()) done(this.moved())
    this.calls.clear()
    runInSteps(this.closeQueues())
  }

  private *closeQueues(): Generator<void> {
    for (const { queue } of this.topology.queuesByName.values()) if (queue instanceof RemoteQueue) yield queue.close("closed")
  }

  private added(definition: Definition, sent: SentQueue | undefined): void {
    const { topology } = this
    if (definition.kind === "queue") return sent && topology.addQueue(this.hosted(definition.queue, sent))
    if (definition.kind === "binding") return topology.bind(definition.binding) ? undefined : topology.rebind(definition.binding)
    // A mirror that connects while the home replaces an exchange has missed the removal of some of its bindings.
    if (definition.kind === "exchange" && topology.exchange(definition.exchange.name) === undefined)
      for (const binding of topology.bindingsOf("exchange", definition.exchange.name)) topology.unbind(binding)
    this.apply({ change: "put", definition })
    if (definition.kind !== "exchange") return
    const { name: exchange } = definition.exchange
    const { matcher } = this.exchangeNamed(exchange)
    if (matcher instanceof RecentHistoryMatcher)
      matcher.passOn = (message) => this.sendIfRoom({ is: "remember", exchange }, message)
  }

  /** The home sends the removal of every binding, so those of an object that has very many can wait for that. */
  private removed(definition: Definition): void {
    const { topology } = this
    if (definition.kind === "queue") {
      const { name } = definition.queue
      const hosted = topology.queuesByName.get(name)
      topology.removeQueue(name, bindingsAtOnceMax)
      for (const declaration of this.declarations) if (declaration.name === name) declaration.deleted = hosted
      if (hosted?.queue instanceof RemoteQueue) hosted.queue.close("deleted")
    } else if (definition.kind === "binding") topology.unbind(definition.binding)
    else if (definition.kind === "exchange") topology.removeExchange(definition.exchange.name, bindingsAtOnceMax)
    else this.apply({ change: "deleted", definition })
  }

  private hosted(definition: QueueDefinition, sent: SentQueue): HostedQueue {
    const { group } = this.mirror
    const remote = () => {
      const settings = this.ports.settingsOf(definition, policyFor(this.policies, definition))
      return new RemoteQueue(
        { ...declarationOf(definition), settings },
        sent.id,
        group.link(sent.group),
        group.streamFacts(this.tenant, definition.name, sent),
        undefined,
        this.want
      )
    }
    const queue = group.server.queue(sent.id) ?? remote()
    const owner = sent.owner === undefined ? undefined : (this.ownersByNumber.get(sent.owner) ?? stranger)
    return { id: sent.id, isDeleted: false, definition, queue, owner }
  }

  private sentBinding(binding: Binding) {
    const [source, destination] = [this.topology.exchange(binding.source), this.topology.destinationOf(binding)]
    return { definition: toSent({ kind: "binding", binding }), sourceId: source?.id, destinationId: destination?.id }
  }

  private numberOf(owner: object): number {
    const number = this.numbersByOwner.get(owner) ?? ++this.lastNumber
    this.numbersByOwner.set(owner, number)
    this.ownersByNumber.set(number, owner)
    return number
  }

  private delay(
    exchange: string,
    message: AmqpMessage,
    delayMs: number,
    publisher: Publisher | undefined,
    tag: number,
    deniedKeys: ReadonlyArray<string> = [],
    actor?: Binder,
    isDeadLetter?: boolean
  ): void {
    const { pressure } = this.mirror
    const bytes = message.sizeBytes + 512
    const answered: Done = (error) => {
      pressure.remove(bytes)
      publisher?.settled(tag, error === undefined)
    }
    pressure.add(bytes)
    pressure.touch()
    this.call({ is: "delay", exchange, delayMs, deniedKeys, actor, isDeadLetter }, answered, message)
  }

  private call(call: MirrorCall, done: Done, message?: AmqpMessage): void {
    if (this.wire === undefined || this.wire.isClosed) return done(this.moved())
    this.calls.set(++this.lastNumber, done)
    this.wire.control({ ...call, call: this.lastNumber }, message)
  }

  /** For what is promised at most once. */
  private sendIfRoom(sent: FromMirror, message?: AmqpMessage): void {
    if (this.wire?.isSaturated === false) this.wire.control(sent, message)
  }

  private moved(): AmqpError {
    return new AmqpError("connectionForced", `vhost '${this.name}' has moved: try again`)
  }
}
