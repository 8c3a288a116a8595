/**
 * A node's copy of a virtual host, which serves all its clients. It routes by itself and reaches each queue directly, and the home decides
 * its changes.
 *
 * It outlives its link if the home, or the next one, has reserved a seat for it. Otherwise it ends, and so do its clients' connections.
 */
import { randomUUID } from "node:crypto"
import type { NodeLink } from "@effectmq/network/nodes/NodeTransport"
import type { Publisher } from "@effectmq/queues/Queue"
import { Wire, type WireHandler } from "@effectmq/queues/links/Wire"
import type { WritePressure } from "@effectmq/queues/scheduling/WritePressure"
import { FromHome, type FromMirror, type MirrorCall, type TopologyVersion } from "@effectmq/schemas/rpc/HostLink"
import { runInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import { AmqpError } from "../codec/ReplyCode.js"
import type { Binding } from "../exchanges/Binding.js"
import type { QueueDefinition } from "../topology/Definition.js"
import type { ExchangeDeclaration } from "../exchanges/Exchange.js"
import type { HostPeers } from "../hosts/HostPeers.js"
import type { HostedQueue } from "../topology/Topology.js"
import { VirtualHost } from "../hosts/VirtualHost.js"
import type { Done, HostPorts } from "../hosts/HostPorts.js"
import type { DeleteConditions } from "../hosts/ConditionalDeletions.js"
import { ClientCounts } from "../access/ClientCounts.js"
import { HomeCalls, waitingBytesOf } from "./HomeCalls.js"
import type { QueueLinks } from "./QueueLinks.js"
import { fromSent, fromSentError, lastingIdOf, markConsumed, toSent } from "./sentDefinitions.js"
import { proxyOf, TopologyCopy } from "./TopologyCopy.js"

export interface MirrorPorts {
  readonly links: QueueLinks
  /** For messages on their way to the home. */
  readonly pressure: WritePressure
  isLimited(user: string): boolean
  /** It has the topology of a home, for the first time or again. */
  ready(): void
  /** Its link has ended, and it needs another. */
  disconnected(): void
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

/** The state of one link to a home. */
interface HomeLink {
  readonly wire: Wire<FromMirror, FromHome>
  /** `copying`: the topology is arriving. `sweeping`: the objects that it lacks are being removed. */
  phase: "greeting" | "copying" | "sweeping" | "current"
  isBehind: boolean
  isMoving: boolean
  /** The latest mark that has arrived during the sweep. */
  mark?: number
}

export class MirrorHost extends VirtualHost implements WireHandler<FromHome> {
  readonly mirrorId = randomUUID()
  /** Undefined until it has had a whole topology. */
  version: TopologyVersion | undefined
  isEnded = false
  readonly numbersByOwner = new Map<object, number>()
  private readonly ownersByNumber = new Map<number, object>()
  private lastNumber = 0
  private link: HomeLink | undefined
  private readonly calls: HomeCalls
  private readonly copy: TopologyCopy
  private readonly declarations = new Set<Declaration>()
  readonly clientCounts = new ClientCounts({
    isLimited: (user) => this.mirror.isLimited(user),
    report: (counts, done) => this.calls.call({ is: "count", ...counts }, (error) => done(error === undefined))
  })
  override readonly peers: HostPeers = {
    clientCounts: this.clientCounts,
    group: () => this.mirror.links.groupId,
    replyTo: (group) => (message) => {
      if (!this.calls.offer({ is: "reply", group }, message)) this.mirror.links.dropped("too many direct replies wait", this.name)
    }
  }

  constructor(
    name: string,
    ports: HostPorts,
    readonly tenant: string,
    private readonly mirror: MirrorPorts
  ) {
    super(name, {
      ...ports,
      delay: (exchange, message, delayMs, publisher, tag, deniedKeys = [], actor, isDeadLetter) => {
        const call = { is: "delay", exchange, delayMs, deniedKeys, actor, isDeadLetter, messageId: randomUUID() } as const
        this.sendToHome(call, message, publisher, tag)
      }
    })
    this.calls = new HomeCalls(mirror.links.time, () => new AmqpError("connectionForced", `vhost '${name}' is down: try again`))
    this.copy = new TopologyCopy(this, {
      tenant,
      links: mirror.links,
      settingsOf: ports.settingsOf,
      find: ports.find,
      // Only the home can have a queue opened. The proxy asks after each failed try, so a request may be dropped.
      want: (queue) => {
        const { link } = this
        // The home ends a link on which a request arrives before it has accepted the mirror.
        const isAccepted = link !== undefined && link.phase !== "greeting" && this.version !== undefined
        if (isAccepted && !link.wire.isSaturated) link.wire.control({ is: "want", name: queue })
      },
      ownerOf: (number) => this.ownersByNumber.get(number) ?? stranger,
      remember: (exchange, message) => void this.calls.offer({ is: "remember", exchange }, message),
      consumed: (queue) => this.calls.notify({ is: "consumed", name: queue.name, id: queue.id }),
      queueRemoved: (hosted) => {
        for (const declaration of this.declarations) if (declaration.name === hosted.definition.name) declaration.deleted = hosted
      }
    })
  }

  connected(stream: NodeLink): Wire<FromMirror, FromHome> {
    const wire = new Wire<FromMirror, FromHome>(stream, this.mirror.links.time, this, FromHome)
    const resumedOwners = this.version && [...this.ownersByNumber.keys()]
    this.link = { wire, phase: resumedOwners ? "greeting" : "copying", isBehind: false, isMoving: false }
    if (this.isEnded) wire.close("the mirror has ended")
    else wire.control({ is: "hello", tenant: this.tenant, knowsBehind: true, mirrorId: this.mirrorId, resumedOwners })
    return wire
  }

  /** Ends only its link. */
  disconnect(reason: string): void {
    this.link?.wire.close(reason)
  }

  close(reason: string): void {
    if (this.isEnded) return
    this.isEnded = true
    if (this.version !== undefined) this.link?.wire.control({ is: "bye" })
    this.disconnect(reason)
    this.router.gate.stop()
    this.mirror.ended()
    this.calls.end()
    runInSteps("amqp.mirror-host", this.closeQueues())
  }

  override declareExchange(exchange: ExchangeDeclaration, done: Done): void {
    this.calls.call({ is: "put", definition: toSent({ kind: "exchange", exchange }) }, done)
  }

  override deleteExchange(name: string, ifUnused: boolean, done: Done): void {
    this.calls.call({ is: "delete-exchange", name, id: this.topology.exchange(name)?.id, ifUnused }, done)
  }

  override bind(binding: Binding, done: Done): void {
    this.calls.call({ is: "put", ...this.sentBinding(binding) }, done)
  }

  override unbind(binding: Binding, done: Done): void {
    this.calls.call({ is: "unbind", ...this.sentBinding(binding) }, done)
  }

  override declareQueue(queue: QueueDefinition, owner: object | undefined, _: object, done: Done<HostedQueue>): void {
    const { name } = queue
    const declare = (): void => {
      const declaration: Declaration = { name }
      const number = owner && this.numberOf(owner)
      this.declarations.add(declaration)
      this.calls.call({ is: "put", definition: toSent({ kind: "queue", queue }), owner: number }, (error) => {
        this.declarations.delete(declaration)
        // A repeated declaration can reach the home after the release of its connection.
        if (number !== undefined && !this.ownersByNumber.has(number)) this.calls.notify({ is: "release", owner: number })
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

  override deleteQueue(hosted: HostedQueue, done: Done<number>, conditions?: DeleteConditions): void {
    const { ready } = hosted.queue.counts()
    this.calls.call({ is: "delete-queue", name: hosted.definition.name, id: lastingIdOf(hosted), ...conditions }, (error) =>
      done(error, ready)
    )
  }

  override release(connection: object): void {
    const owner = this.numbersByOwner.get(connection)
    if (owner === undefined) return
    this.numbersByOwner.delete(connection)
    this.ownersByNumber.delete(owner)
    this.calls.notify({ is: "release", owner })
  }

  /** Passes a message to the home, which delays it or gives it to the tenant's topics. */
  sendToHome(call: MirrorCall, message: AmqpMessage, publisher: Publisher | undefined, tag: number): void {
    const { links, pressure } = this.mirror
    const bytes = waitingBytesOf(message)
    const answered: Done = (error) => {
      pressure.remove(bytes)
      if (publisher !== undefined) publisher.settled(tag, error === undefined)
      else if (error !== undefined) links.dropped("the home of the virtual host has not taken them", message.exchange)
    }
    pressure.add(bytes)
    pressure.touch()
    this.calls.call(call, answered, message, publisher === undefined)
  }

  control(received: FromHome, message: AmqpMessage | undefined): void {
    const link = this.link as HomeLink
    if (link.phase === "greeting") return this.greeted(link, received)
    switch (received.is) {
      case "put":
      case "deleted": {
        const definition = fromSent(received.definition)
        const { version } = this
        if (version !== undefined && link.phase !== "copying") this.version = { ...version, changes: version.changes + 1 }
        if (received.is === "deleted") return this.copy.remove(definition)
        if (link.phase !== "copying" && definition.kind === "binding") this.ports.binders?.note(definition.binding)
        return this.copy.put(definition, received.queue)
      }
      case "ready":
        link.phase = "sweeping"
        this.version = received.version
        return runInSteps("amqp.mirror-host", this.becomeCurrent(link))
      case "behind":
        link.isBehind = received.isBehind
        return link.isBehind || link.phase === "current" ? this.router.gate.setBehind(link.isBehind) : undefined
      case "mark":
        return link.phase === "current" ? this.confirmMark(link, received.mark) : void (link.mark = received.mark)
      case "moving":
        link.isMoving = true
        this.calls.pause()
        return link.wire.control({ is: "paused" })
      case "consumed":
        return markConsumed(this.topology, received)
      case "counts":
        return this.clientCounts.received(received.origin, received)
      case "reply":
        return message && this.mirror.reply(this, message)
      case "answer":
        return this.calls.answered(received.call, received.error && fromSentError(received.error))
    }
  }

  closed(reason: string): void {
    this.link = undefined
    this.calls.pause()
    this.copy.abortRenewal()
    if (this.version === undefined) this.close(reason)
    else if (!this.isEnded) this.mirror.disconnected()
  }

  private greeted(link: HomeLink, received: FromHome): void {
    if (received.is !== "resumed" || !received.hasSeat) return this.close("the home has no seat for the mirror")
    link.phase = "copying"
    this.copy.beginRenewal()
    this.clientCounts.restart()
  }

  private *becomeCurrent(link: HomeLink): Generator<void> {
    yield* this.copy.endRenewal()
    if (this.link !== link) return
    link.phase = "current"
    this.router.gate.setBehind(link.isBehind)
    if (!link.isMoving) this.calls.resume(link.wire)
    if (link.mark !== undefined) this.confirmMark(link, link.mark)
    this.mirror.ready()
  }

  private confirmMark({ wire }: HomeLink, mark: number): void {
    const marked = () => wire.control({ is: "marked", mark })
    if (this.ports.binders === undefined) marked()
    else this.ports.binders.whenCurrent(marked)
  }

  /** The links outlive the mirror, so publishes that are on their way can still reach their queues. */
  private *closeQueues(): Generator<void> {
    for (const hosted of this.topology.queuesByName.values()) {
      const queue = proxyOf(hosted)
      yield queue.unansweredCount === 0 ? queue.close("closed") : queue.whenCurrent(() => queue.close("closed"))
    }
  }

  /** A call may be repeated at the next home, so it names a stored queue by its stored id, even if that is empty. */
  private sentBinding(binding: Binding) {
    const [source, destination] = [this.topology.exchange(binding.source), this.topology.destinationOf(binding)]
    const destinationId = destination !== undefined && "queue" in destination ? lastingIdOf(destination) : destination?.id
    return { definition: toSent({ kind: "binding", binding }), sourceId: source?.id, destinationId }
  }

  private numberOf(owner: object): number {
    const number = this.numbersByOwner.get(owner) ?? ++this.lastNumber
    this.numbersByOwner.set(owner, number)
    this.ownersByNumber.set(number, owner)
    return number
  }
}
