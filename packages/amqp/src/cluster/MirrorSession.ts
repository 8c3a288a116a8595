/**
 * The home's side of the link to one mirror of a virtual host. The exclusive queues of the mirror's clients end with it, unless the mirror gets a seat.
 */
import { sourceIdOf } from "@effectmq/eventsource/deduplication/SourceId"
import type { NodeLink } from "@effectmq/network/nodes/NodeTransport"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { RemoteQueue } from "@effectmq/queues/links/client/RemoteQueue"
import type { Time } from "@effectmq/runtime/clock/Time"
import { Wire, type WireHandler } from "@effectmq/queues/links/Wire"
import { type FromHome, FromMirror, type MirrorCall, type SentQueue, type UserCounts } from "@effectmq/schemas/rpc/HostLink"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import { AmqpError } from "../codec/ReplyCode.js"
import type { Definition, DefinitionChange, QueueDefinition } from "../topology/Definition.js"
import { RoutedMessage } from "../routing/RoutedMessage.js"
import type { HostedQueue } from "../topology/Topology.js"
import type { VirtualHost } from "../hosts/VirtualHost.js"
import type { Done } from "../hosts/HostPorts.js"
import type { HomeHost } from "./HomeHost.js"
import { applyMsMax, type Mirror, type MirrorNotice, MirrorSeat } from "./MirrorSeat.js"
import { MirrorClient } from "./PlacingHost.js"
import { guarded } from "../codec/guarded.js"
import { fromSent, isGone, markConsumed, toSent, toSentError } from "./sentDefinitions.js"

export interface MirrorSessionPorts {
  readonly time: Time
  /** undefined: this group is not its home. */
  open(tenant: string, done: (host: HomeHost | undefined) => void): void
  /** Whether this group still has the virtual host, which may move while a new mirror waits. */
  isHome(host: HomeHost): boolean
  /** Gives a direct reply to a client of this node. */
  reply(host: VirtualHost, message: AmqpMessage): void
}

const laterChangesMax = 200_000

type Hello = Extract<FromMirror, { readonly is: "hello" }>

export class MirrorSession implements WireHandler<FromMirror>, Mirror {
  readonly wire: Wire<FromHome, FromMirror>
  /** Of the mirror's node. */
  private readonly endpoint: number
  private host: HomeHost | undefined
  readonly countsByUser = new Map<string, UserCounts>()
  isResuming = false
  /** The answers that wait until a resuming mirror has been sent the topology. */
  private afterTopology: Array<() => void> = []
  /** Undefined before the greeting, and once either side has ended the mirror. */
  private mirrorId: string | undefined
  private isPausing = false
  /** Messages of the mirror that are being stored. */
  private storingCount = 0
  private ownersByNumber = new Map<number, MirrorClient>()
  /** While the mirror is getting the definitions that existed when it connected: the changes since then. */
  private later: Array<FromHome> | undefined
  private whenDrained: (() => void) | undefined
  private changeCount = 0
  private appliedCount = 0
  private readonly waiting = new Fifo<{ readonly mark: number; readonly callback: () => void; readonly stop: () => void }>()

  constructor(
    stream: NodeLink,
    private readonly ports: MirrorSessionPorts
  ) {
    this.endpoint = stream.peerNodeId
    this.wire = new Wire(stream, ports.time, this, FromMirror)
  }

  get isBusy(): boolean {
    return this.isPausing || this.storingCount > 0
  }

  announceMove(): void {
    this.isPausing = this.mirrorId !== undefined
    if (this.isPausing) this.wire.control({ is: "moving" })
  }

  notify(notice: MirrorNotice): void {
    if (this.mirrorId !== undefined) this.wire.control(notice)
  }

  changed({ change, definition }: DefinitionChange, hosted?: HostedQueue): void {
    this.sendInOrder(this.messageOf(change, definition, hosted))
  }

  setBehind(isBehind: boolean): void {
    this.sendInOrder({ is: "behind", isBehind })
  }

  private sendInOrder(sent: FromHome): void {
    if (this.later === undefined) this.send(sent)
    else if (this.later.push(sent) > laterChangesMax) this.close("a new mirror cannot keep up with the changes")
  }

  private messageOf(change: DefinitionChange["change"], definition: Definition, hosted?: HostedQueue): FromHome {
    return { is: change, definition: toSent(definition), queue: hosted && change === "put" ? this.sent(hosted) : undefined }
  }

  private send(change: FromHome): void {
    this.changeCount++
    this.wire.control(change)
  }

  drained(): void {
    const { whenDrained } = this
    this.whenDrained = undefined
    whenDrained?.()
  }

  whenApplied(callback: () => void): void {
    const mark = this.changeCount
    if (this.isResuming && this.later !== undefined) return void this.afterTopology.push(callback)
    // A new mirror has no clients before it is ready, and it gets every change before that.
    if (this.appliedCount >= mark || this.later !== undefined) return callback()
    this.waiting.push({ mark, callback, stop: this.ports.time.after(applyMsMax, () => this.close("a mirror does not answer")) })
    this.wire.control({ is: "mark", mark })
  }

  reply(message: AmqpMessage): boolean {
    if (this.wire.isSaturated) return false
    this.wire.control({ is: "reply", group: this.endpoint }, message)
    return true
  }

  close(reason: string): void {
    this.mirrorId = undefined
    this.wire.close(reason)
  }

  control(received: FromMirror, message: AmqpMessage | undefined): void {
    const { host } = this
    if (received.is === "hello") {
      this.mirrorId = received.mirrorId
      return this.ports.open(received.tenant, (opened) => this.greet(opened, received))
    }
    if (host === undefined) return this.close("a mirror speaks before it is ready")
    switch (received.is) {
      case "marked":
        return this.applied(received.mark)
      case "bye":
        return this.close("the mirror has ended")
      case "consumed":
        markConsumed(host.topology, received)
        return host.notifyOthers(this.endpoint, received)
      case "paused":
        return void (this.isPausing = false)
      case "release":
        return this.release(received.owner)
      case "want": {
        const queue = host.topology.queue(received.name)
        return queue instanceof RemoteQueue ? queue.takeTurn() : undefined
      }
      case "remember": {
        const routed = message && new RoutedMessage(message, message.routingKey)
        return routed && host.topology.exchange(received.exchange)?.matcher.match(routed, () => {})
      }
      case "reply":
        return (
          message &&
          (received.group === host.peers.group()
            ? this.ports.reply(host, message)
            : host.peers.replyTo(received.group)?.(message))
        )
      default: {
        const { call } = received
        const done: Done<unknown> = (error) =>
          host.hasLeft || this.wire.control({ is: "answer", call, error: error && toSentError(error) })
        guarded(done, () => this.act(host, received, message, done))
      }
    }
  }

  closed(): void {
    const { endpoint, host, mirrorId, ownersByNumber } = this
    const callbacks = this.afterTopology.splice(0)
    for (let one = this.waiting.shift(); one !== undefined; one = this.waiting.shift()) {
      one.stop()
      callbacks.push(one.callback)
    }
    const mayHaveClients = this.isResuming || this.later === undefined
    if (host !== undefined && mirrorId !== undefined && mayHaveClients) {
      const seat = host.reserveSeat(endpoint, mirrorId, ownersByNumber)
      seat.mayLackChanges = this.appliedCount < this.changeCount
      seat.countsByUser = this.countsByUser
      for (const callback of callbacks) seat.callbacks.push(callback)
    } else {
      host?.removeMirror(endpoint, this, ownersByNumber)
      for (const callback of callbacks) callback()
    }
  }

  private greet(host: HomeHost | undefined, { mirrorId, resumedOwners }: Hello): void {
    if (this.wire.isClosed) return
    if (host === undefined) return this.close("this shard group does not have the virtual host")
    if (!this.ports.isHome(host)) return this.close("the virtual host has moved")
    const earlier = host.mirrorsByEndpoint.get(this.endpoint)
    // The home may not have noticed the end of the earlier link.
    if (earlier instanceof MirrorSession) earlier.wire.close("a newer link replaces it")
    const former = host.mirrorsByEndpoint.get(this.endpoint)
    const hasSeat = former instanceof MirrorSeat && former.mirrorId === mirrorId
    if (!hasSeat) former?.close("a newer mirror replaces it")
    if (resumedOwners !== undefined) this.wire.control({ is: "resumed", hasSeat })
    if (hasSeat) this.takeSeat(host, former, new Set(resumedOwners))
    if (hasSeat || resumedOwners === undefined) this.begin(host)
  }

  private takeSeat(host: HomeHost, seat: MirrorSeat, owners: ReadonlySet<number>): void {
    this.host = host
    this.isResuming = true
    this.ownersByNumber = seat.ownersByNumber
    for (const number of this.ownersByNumber.keys()) if (!owners.has(number)) this.release(number)
    host.removeMirror(this.endpoint, seat, new Map())
    this.afterTopology = [() => (this.isResuming = false), ...seat.callbacks]
    for (const message of seat.replies) this.wire.control({ is: "reply", group: this.endpoint }, message)
  }

  private begin(host: HomeHost): void {
    host.mirrorsByEndpoint.set(this.endpoint, this)
    this.host = host
    this.later = []
    for (const [origin, { countsByUser }] of host.mirrorsByEndpoint)
      for (const counts of countsByUser.values()) this.notify({ is: "counts", origin, ...counts })
    if (host.router.gate.isBehind) this.setBehind(true)
    const [messages, steps] = [this.firstMessages(host, this.later), new Steps("amqp.mirror-session")]
    const sendMore = (): void => {
      while (!this.wire.isClosed) {
        const next = messages.next()
        if (next.done === true) {
          this.later = undefined
          this.wire.control({ is: "ready", takesWants: true, version: host.version })
          for (const callback of this.afterTopology.splice(0)) this.whenApplied(callback)
          return
        }
        this.send(next.value)
        if (steps.isDue()) return steps.resume(sendMore)
        if (this.wire.isSaturated) return this.awaitDrain(() => steps.resume(sendMore))
      }
    }
    sendMore()
  }

  private awaitDrain(callback: () => void): void {
    const stop = this.ports.time.after(applyMsMax, () => this.close("a mirror does not read"))
    this.whenDrained = () => {
      stop()
      callback()
    }
  }

  /** The definitions as they are at the first step, and then the changes that have come since. */
  private *firstMessages(host: HomeHost, later: ReadonlyArray<FromHome>): Generator<FromHome> {
    const { exchangesByName, queuesByName } = host.topology
    const [policies, exchanges, queues] = [[...host.policies], [...exchangesByName.values()], [...queuesByName.values()]]
    const bindings = exchanges.map(({ bindingsByKey }) => bindingsByKey.valueArray())
    for (const policy of policies) yield this.messageOf("put", { kind: "policy", policy })
    for (const { declaration } of exchanges) yield this.messageOf("put", { kind: "exchange", exchange: declaration })
    // A deleted queue must not be offered to mirrors again. The mirror ignores the bindings of a queue that it does not have.
    for (const hosted of queues)
      if (!hosted.isDeleted && hosted.isAbandoned !== true)
        yield this.messageOf("put", { kind: "queue", queue: hosted.definition }, hosted)
    for (const some of bindings) for (const binding of some) yield this.messageOf("put", { kind: "binding", binding })
    yield* later
  }

  private sent(hosted: HostedQueue): SentQueue {
    const { owner, queue } = hosted
    const isOwn = owner instanceof MirrorClient && this.ownersByNumber.get(owner.number) === owner
    const { foreignTopic, ownTopic } = queue
    const hadConsumer = (queue instanceof RemoteQueue && queue.hadConsumer) || undefined
    return {
      ...(this.host as HomeHost).placementOf(hosted),
      owner: isOwn ? owner.number : owner && -1,
      hadConsumer,
      foreignTopic,
      ownTopic
    }
  }

  private applied(mark: number): void {
    this.appliedCount = Math.max(this.appliedCount, mark)
    for (let first = this.waiting.at(0); first !== undefined && first.mark <= mark; first = this.waiting.at(0)) {
      this.waiting.shift()
      first.stop()
      first.callback()
    }
  }

  private release(number: number): void {
    const owner = this.ownersByNumber.get(number)
    if (owner === undefined) return
    this.ownersByNumber.delete(number)
    owner.isReleased = true
    this.host?.release(owner)
  }

  private act(host: HomeHost, call: MirrorCall, message: AmqpMessage | undefined, done: Done<unknown>): void {
    const { topology } = host
    if (call.is === "delete-exchange")
      return isGone(topology.exchange(call.name), call.id) ? done(undefined) : host.deleteExchange(call.name, call.ifUnused, done)
    if (call.is === "delete-queue") {
      const hosted = topology.queuesByName.get(call.name)
      return hosted === undefined || isGone(hosted, call.id) ? done(undefined) : host.deleteQueue(hosted, done, call)
    }
    if (call.is === "delay" || call.is === "share") return this.store(host, call, message as AmqpMessage, done)
    if (call.is === "count") return this.count(host, call, done)
    const definition = fromSent(call.definition)
    if (definition.kind === "binding") {
      const { binding } = definition
      const gone = isGone(topology.exchange(binding.source), call.sourceId)
        ? `exchange '${binding.source}'`
        : isGone(topology.destinationOf(binding), call.destinationId) && `${binding.destinationKind} '${binding.destination}'`
      if (gone === false) host[call.is === "put" ? "bind" : "unbind"](binding, done)
      else done(call.is === "put" ? new AmqpError("notFound", `no ${gone} in vhost '${host.name}'`) : undefined)
    } else if (definition.kind === "exchange") host.declareExchange(definition.exchange, done)
    else if (definition.kind === "queue" && call.is === "put") this.declareQueue(host, definition.queue, call.owner, done)
    else done(new AmqpError("notImplemented", "a mirror changes no policy"))
  }

  private store(host: HomeHost, call: Extract<MirrorCall, { is: "delay" | "share" }>, message: AmqpMessage, done: Done): void {
    const settled = (_: number, accepted: boolean): void => {
      this.storingCount--
      done(accepted ? undefined : new AmqpError("resourceError", "the message cannot be stored"))
    }
    this.storingCount++
    message.sourceId = sourceIdOf(call.is, call.messageId)
    if (call.is === "share") return void host.shareFor(call.actor, message, { settled })
    const { actor, delayMs, deniedKeys, exchange, isDeadLetter } = call
    host.delay(exchange, message, delayMs, { settled }, 0, deniedKeys, actor, isDeadLetter)
  }

  private count(host: HomeHost, { channels, connections, user }: UserCounts, done: Done): void {
    const counts = { user, connections, channels }
    if (connections > 0) this.countsByUser.set(user, counts)
    else this.countsByUser.delete(user)
    host.notifyOthers(this.endpoint, { is: "counts", origin: this.endpoint, ...counts })
    host.mirrored(done, ({ isResuming }) => isResuming)(undefined)
  }

  private declareQueue(host: HomeHost, definition: QueueDefinition, number: number | undefined, done: Done<unknown>): void {
    const client = this.ownersByNumber.get(number ?? -1) ?? new MirrorClient(this.endpoint, number ?? -1)
    if (number !== undefined) this.ownersByNumber.set(number, client)
    host.declareQueue(definition, number === undefined ? undefined : client, client, (error) => {
      if (client.isReleased) host.release(client)
      done(error)
    })
  }
}
