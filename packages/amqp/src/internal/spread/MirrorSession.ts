/**
 * The home's side of the link to one mirror of a virtual host. The exclusive queues of the mirror's clients end with it.
 */
import type { NodeLink } from "@effectmq/network/NodeTransport"
import { Fifo } from "@effectmq/queues/core/Fifo"
import { Gathering } from "@effectmq/queues/Gathering"
import type { Queue } from "@effectmq/queues/Queue"
import { RemoteQueue } from "@effectmq/queues/RemoteQueue"
import type { Time } from "@effectmq/queues/Time"
import { Wire, type WireHandler } from "@effectmq/queues/Wire"
import { type FromHome, FromMirror, type MirrorCall, type SentQueue } from "@effectmq/schemas/rpc/HostLink"
import { runInSteps, Steps } from "@effectmq/schemas/Ticks"
import type { AmqpMessage } from "../../AmqpMessage.js"
import { AmqpError } from "../../codec/ReplyCode.js"
import type { Definition, DefinitionChange, QueueDefinition } from "../../exchanges/Definitions.js"
import { RoutedMessage } from "../../exchanges/RoutedMessage.js"
import type { HostedQueue } from "../../exchanges/Topology.js"
import type { Done, VirtualHost } from "../../exchanges/VirtualHost.js"
import type { HomeHost, Mirror } from "./HomeHost.js"
import { MirrorClient } from "./PlacingHost.js"
import { guarded } from "../guarded.js"
import { fromSent, toSent, toSentError } from "./sentDefinitions.js"

export interface MirrorSessionPorts {
  readonly time: Time
  /** undefined: this group is not its home. */
  open(tenant: string, done: (host: HomeHost | undefined) => void): void
  /** Whether this group still has the virtual host, which may move while a new mirror waits. */
  isHome?(host: HomeHost): boolean
  /** Gives a direct reply to a client of this node. */
  reply(host: VirtualHost, message: AmqpMessage): void
}

/** A mirror that has not taken a change by then is dropped, and its clients connect again. */
const applyMsMax = 10_000
/** How long a new mirror waits for its group's queues to open. */
const openMsMax = 2000
/** It does not wait if more of them are closed, because they would all have to be opened at once. */
const awaitedQueuesMax = 1000
const laterChangesMax = 200_000

/** Whether the object that the mirror has seen is no longer the one that has its name. */
const isGone = (current: { readonly id: string } | undefined, seenId: string | undefined): boolean =>
  seenId !== undefined && current?.id !== seenId

export class MirrorSession implements WireHandler<FromMirror>, Mirror {
  readonly wire: Wire<FromHome, FromMirror>
  private readonly group: number
  private host: HomeHost | undefined
  private readonly ownersByNumber = new Map<number, MirrorClient>()
  /** While the mirror is getting the definitions that existed when it connected: the changes since then. */
  private later: Array<FromHome> | undefined
  private whenDrained: (() => void) | undefined
  private knowsBehind = false
  private changeCount = 0
  private appliedCount = 0
  private readonly waiting = new Fifo<{ readonly mark: number; readonly callback: () => void; readonly stop: () => void }>()

  constructor(
    stream: NodeLink,
    private readonly ports: MirrorSessionPorts
  ) {
    this.group = stream.peerNodeId
    this.wire = new Wire(stream, ports.time, this, FromMirror)
  }

  changed({ change, definition }: DefinitionChange, hosted?: HostedQueue): void {
    this.sendInOrder(this.messageOf(change, definition, hosted))
  }

  /** A mirror of an older release cannot pause its confirms. Its session is closed instead, and its clients reconnect. */
  setBehind(isBehind: boolean): void {
    if (this.knowsBehind) this.sendInOrder({ is: "behind", isBehind })
    else if (isBehind) this.close("the virtual host applies a large change")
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
    // A mirror has no clients before it is ready, and it gets every change before that.
    if (this.appliedCount >= mark || this.later !== undefined) return callback()
    this.waiting.push({ mark, callback, stop: this.ports.time.after(applyMsMax, () => this.close("a mirror does not answer")) })
    this.wire.control({ is: "mark", mark })
  }

  reply(message: AmqpMessage): void {
    if (!this.wire.isSaturated) this.wire.control({ is: "reply", group: this.group }, message)
  }

  close(reason: string): void {
    this.wire.close(reason)
  }

  control(received: FromMirror, message: AmqpMessage | undefined): void {
    const { host } = this
    if (received.is === "hello") {
      this.knowsBehind = received.knowsBehind === true
      return this.ports.open(received.tenant, (opened) => runInSteps(this.greet(opened)))
    }
    if (host === undefined) return this.close("a mirror speaks before it is ready")
    switch (received.is) {
      case "marked":
        return this.applied(received.mark)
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
        const done: Done<unknown> = (error) => this.wire.control({ is: "answer", call, error: error && toSentError(error) })
        guarded(done, () => this.act(host, received, message, done))
      }
    }
  }

  closed(): void {
    if (this.host?.mirrorsByGroup.get(this.group) === this) this.host.mirrorsByGroup.delete(this.group)
    this.applied(Number.POSITIVE_INFINITY)
    if (this.ownersByNumber.size === 0) return
    // The names are free at once, so the clients can declare their queues again through the next mirror.
    for (const owner of this.ownersByNumber.values()) owner.isReleased = true
    this.ownersByNumber.clear()
    this.host?.endReleasedQueues()
  }

  /** The mirror uses the queues of its own group directly if they are open when it hears of them. */
  private *greet(host: HomeHost | undefined): Generator<void> {
    if (host === undefined) return this.close("this shard group does not have the virtual host")
    const closed: Array<Queue> = []
    for (const { definition, queue } of host.topology.queuesByName.values()) {
      const isClosed = definition.placement?.group === this.group && queue instanceof RemoteQueue && !queue.isAttached
      if (isClosed && closed.push(queue) > awaitedQueuesMax) return this.begin(host)
      yield
      if (this.wire.isClosed) return
    }
    const begin = (): void => {
      stop()
      if (this.host === undefined && !this.wire.isClosed) this.begin(host)
    }
    const stop = this.ports.time.after(openMsMax, begin)
    const all = new Gathering(closed.length + 1, { settled: begin }, 0)
    for (const queue of closed) queue.whenCurrent?.(() => all.settled(0, true))
    all.settled(0, true)
  }

  private begin(host: HomeHost): void {
    if (this.ports.isHome?.(host) === false) return this.close("the virtual host has moved")
    host.mirrorsByGroup.get(this.group)?.close("a newer mirror replaces it")
    host.mirrorsByGroup.set(this.group, this)
    this.host = host
    this.later = []
    if (host.router.gate.isBehind) this.setBehind(true)
    const [messages, steps] = [this.firstMessages(host, this.later), new Steps()]
    const sendMore = (): void => {
      while (!this.wire.isClosed) {
        const next = messages.next()
        if (next.done === true) {
          this.later = undefined
          return this.wire.control({ is: "ready", takesWants: true })
        }
        this.send(next.value)
        if (steps.isDue()) return steps.resume(sendMore)
        if (this.wire.isSaturated) return void (this.whenDrained = () => steps.resume(sendMore))
      }
    }
    sendMore()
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
    return { ...(this.host as HomeHost).placementOf(hosted), owner: isOwn ? owner.number : owner && -1, foreignTopic, ownTopic }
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
    if (call.is === "delay") {
      const settled = (_: number, accepted: boolean) =>
        done(accepted ? undefined : new AmqpError("resourceError", "it cannot wait"))
      const { actor, delayMs, deniedKeys, exchange, isDeadLetter } = call
      return host.delay(exchange, message as AmqpMessage, delayMs, { settled }, 0, deniedKeys, actor, isDeadLetter)
    }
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

  private declareQueue(host: HomeHost, definition: QueueDefinition, number: number | undefined, done: Done<unknown>): void {
    const client = this.ownersByNumber.get(number ?? -1) ?? new MirrorClient(this.group, number ?? -1)
    if (number !== undefined) this.ownersByNumber.set(number, client)
    host.declareQueue(definition, number === undefined ? undefined : client, client, (error) => {
      if (client.isReleased) host.release(client)
      done(error)
    })
  }
}
