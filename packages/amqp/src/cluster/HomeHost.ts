/**
 * A virtual host in its own shard group. It decides all changes of exchanges, queues and bindings, and tells them to its mirrors.
 *
 * Invariant: a change is answered when every mirror has it or is dropped. So who publishes after bind-ok, on whatever node, reaches the queue.
 */
import { groupOf, isAlive } from "@effectmq/metadata/core/placement/Groups"
import { nodeOfEndpoint } from "@effectmq/schemas/rpc/GroupLink"
import { guarded } from "../codec/guarded.js"
import { Gathering } from "@effectmq/queues/publishing/Gathering"
import type { Publisher, Queue } from "@effectmq/queues/Queue"
import { type QueueManager, RemoteQueue } from "@effectmq/queues/links/client/RemoteQueue"
import type { QueuePlacement } from "@effectmq/schemas/rpc/QueueLink"
import type { TopologyVersion } from "@effectmq/schemas/rpc/HostLink"
import { AmqpError } from "../codec/ReplyCode.js"
import type { Binder, Binding } from "../exchanges/Binding.js"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import type { DefinitionChange, Policy, QueueDefinition } from "../topology/Definition.js"
import type { ExchangeDeclaration } from "../exchanges/Exchange.js"
import type { HostPeers } from "../hosts/HostPeers.js"
import type { HostedQueue } from "../topology/Topology.js"
import type { Done, HostPorts } from "../hosts/HostPorts.js"
import { declarationOf } from "../queue/QueueArguments.js"
import { streamTopicOf } from "@effectmq/metadata/core/placement/withStreams"
import type { DeleteConditions } from "../hosts/ConditionalDeletions.js"
import { canSpread } from "../queue/canSpread.js"
import type { GroupQueues } from "./GroupQueues.js"
import { deleteStreamTopic, recordLeftover } from "./Leftovers.js"
import type { HeldMirror, HeldObject } from "./Holdings.js"
import { applyMsMax, type Mirror, type MirrorNotice, MirrorSeat } from "./MirrorSeat.js"
import { MirrorClient, PlacingHost, type PlacingPorts } from "./PlacingHost.js"
import { fromSent, isGone, markConsumed } from "./sentDefinitions.js"

/** How long a list of queues waits for their groups. */
const refreshMs = 1000
const seatCheckMs = 100

class HomeManager implements QueueManager {
  constructor(
    readonly host: HomeHost,
    private readonly placing: PlacingPorts,
    private readonly definition: QueueDefinition,
    private readonly isStream: boolean
  ) {}

  get tenant(): string {
    return this.host.tenant
  }

  get whenLeftOver(): QueueManager["whenLeftOver"] {
    const { controller, metadata } = this.placing
    const { durable, name, placement } = this.definition
    if (this.isStream) return deleteStreamTopic(metadata, controller, this.tenant, name)
    return durable && placement !== undefined ? recordLeftover(controller, this.tenant, name, placement) : undefined
  }

  queueNamed(name: string): Queue | undefined {
    return this.host.topology.queue(name)
  }
}

const openingElsewhere =
  (ports: HostPorts, tenant: string, placing: PlacingPorts, group: GroupQueues, used: Set<number>): HostPorts["openQueue"] =>
  (definition, policy, host, done) => {
    const { name, placement } = definition
    if (placement === undefined) return ports.openQueue(definition, policy, host, done)
    const declaration = { ...declarationOf(definition), settings: ports.settingsOf(definition, policy) }
    const isStream = declaration.kind === "stream"
    const foreignTopic = isStream ? ports.foreignTopic(name)?.name : undefined
    const ownTopic = isStream && foreignTopic === undefined ? streamTopicOf(name) : undefined
    const manager = new HomeManager(host as HomeHost, placing, definition, isStream)
    const facts = group.streamFacts(tenant, name, { foreignTopic, ownTopic })
    const queue = new RemoteQueue(declaration, placement.id, group.link(placement.group), facts, manager)
    used.add(placement.group)
    if (host.isRestoring === true) done(queue)
    else queue.whenCurrent(() => done(queue))
  }

export class HomeHost extends PlacingHost {
  /** Each node has at most one mirror of the virtual host. */
  readonly mirrorsByEndpoint = new Map<number, Mirror>()
  /** The virtual host has left this node. Its exclusive queues and the unanswered calls of its mirrors go to the next home. */
  hasLeft = false
  private changeCount = 0
  override readonly peers: HostPeers = {
    group: () => (canSpread(this.group.metadata.image()) ? this.group.groupId : undefined),
    replyTo: (endpoint) => {
      const mirror = this.mirrorsByEndpoint.get(endpoint)
      return mirror && ((message) => mirror.reply(message) || this.group.dropped("too many direct replies wait", this.name))
    },
    refresh: (done) => this.refresh(done)
  }

  constructor(
    name: string,
    ports: HostPorts,
    tenant: string,
    placing: PlacingPorts,
    private readonly group: GroupQueues,
    /** The groups that have had queues of it. */
    private readonly used = new Set<number>()
  ) {
    super(name, { ...ports, openQueue: openingElsewhere(ports, tenant, placing, group, used) }, tenant, placing)
    this.topology.watcher = (change, hosted) => this.tell(change, hosted)
  }

  override get confirmsDeadLetters(): boolean {
    return this.used.size > 0 || super.confirmsDeadLetters
  }

  /** A mirror may have clients. It closes by itself when its tenant is deleted. */
  override get isIdle(): boolean {
    return super.isIdle && this.mirrorsByEndpoint.size === 0
  }

  get delay(): HostPorts["delay"] {
    return this.ports.delay
  }

  /** Shares a message whose key another node has checked. */
  shareFor(actor: Binder | undefined, message: AmqpMessage, publisher: Publisher): void {
    this.ports.share(message, publisher, this.spellingRightsOf(actor))
  }

  get version(): TopologyVersion {
    return { epoch: this.group.epoch, changes: this.changeCount }
  }

  /** Takes over the transient objects of the former home, at the end of the restore. */
  *adopt(mirrors: ReadonlyArray<HeldMirror>): Generator<void> {
    const newestFirst = mirrors.toSorted(
      ({ version: left }, { version: right }) => right.epoch - left.epoch || right.changes - left.changes
    )
    this.changeCount += newestFirst[0]?.version.changes ?? 0
    for (const [index, { endpoint, mirrorId, objects }] of newestFirst.entries()) {
      const seat = this.reserveSeat(endpoint, mirrorId, new Map())
      for (const object of objects) {
        const { owner } = object
        if (owner !== undefined && !seat.ownersByNumber.has(owner))
          seat.ownersByNumber.set(owner, new MirrorClient(endpoint, owner))
        if (owner !== undefined || index === 0) yield this.adoptObject(object, seat.ownersByNumber.get(owner ?? -1))
      }
    }
  }

  /** A stored object keeps its name. A binding never passes to another object than the one for which its rights were checked. */
  private adoptObject(
    { definition: sent, destinationId, hadConsumer = false, sourceId }: HeldObject,
    owner: MirrorClient | undefined
  ): void {
    const { topology } = this
    const definition = fromSent(sent)
    if (definition.kind === "queue") {
      this.openQueue(definition.queue, owner, (_, hosted) => {
        if (hadConsumer && hosted?.definition === definition.queue)
          markConsumed(topology, { id: hosted.id, name: hosted.queue.name })
      })
    } else if (definition.kind === "exchange") {
      // The id of a transient exchange is the negated epoch of the topology, and must not be given out again.
      topology.epoch = Math.max(topology.epoch, -(definition.exchange.id ?? 0))
      this.apply({ change: "put", definition })
    } else if (definition.kind === "binding") {
      const { binding } = definition
      if (!isGone(topology.exchange(binding.source), sourceId) && !isGone(topology.destinationOf(binding), destinationId))
        this.addBinding(binding)
    }
  }

  /** The seat ends when its node is fenced, or when its mirror could have connected for `applyMsMax`. */
  reserveSeat(endpoint: number, mirrorId: string, owners: Map<number, MirrorClient>): MirrorSeat {
    const { groupId, metadata, time } = this.group
    const seat: MirrorSeat = new MirrorSeat(mirrorId, owners, () => this.removeMirror(endpoint, seat, owners))
    let waitedMs = 0
    const check = (): void => {
      if (this.mirrorsByEndpoint.get(endpoint) !== seat) return
      if (!this.isRestoring && groupOf(metadata.image(), groupId)?.isOpen === true) waitedMs += seatCheckMs
      const isOver = waitedMs > applyMsMax || !isAlive(metadata.image(), nodeOfEndpoint(endpoint))
      if (isOver && !this.isRestoring) seat.close()
      else time.after(seatCheckMs, check)
    }
    this.mirrorsByEndpoint.set(endpoint, seat)
    time.after(seatCheckMs, check)
    return seat
  }

  /** Passes a notice of one mirror to the others. */
  notifyOthers(origin: number, notice: MirrorNotice): void {
    for (const [endpoint, mirror] of this.mirrorsByEndpoint) if (endpoint !== origin) mirror.notify(notice)
  }

  /** The names of its clients' exclusive queues are free at once, so the clients can declare them again through another mirror. */
  removeMirror(origin: number, mirror: Mirror, owners: Map<number, MirrorClient>): void {
    if (this.mirrorsByEndpoint.get(origin) === mirror) this.mirrorsByEndpoint.delete(origin)
    if (this.hasLeft) return
    for (const user of mirror.countsByUser.keys())
      this.notifyOthers(origin, { is: "counts", origin, user, connections: 0, channels: 0 })
    if (owners.size === 0) return
    for (const owner of owners.values()) owner.isReleased = true
    owners.clear()
    this.endReleasedQueues()
  }

  /** Where mirrors find the queue. */
  placementOf({ definition, id, queue }: HostedQueue): QueuePlacement {
    if (definition.placement !== undefined) return definition.placement
    this.group.server.offer(id, queue)
    return { group: this.group.groupId, id }
  }

  closeMirrors(): void {
    this.hasLeft = true
    for (const mirror of this.mirrorsByEndpoint.values()) mirror.close("the virtual host has moved")
  }

  /** Ends the exclusive queues of all released clients of mirrors together, so that very many are abandoned and removed in steps. */
  private endReleasedQueues(): void {
    const ended: Array<HostedQueue> = []
    for (const hosted of this.topology.queuesByName.values()) {
      const { isAbandoned, owner } = hosted
      if (owner instanceof MirrorClient && owner.isReleased && isAbandoned !== true) ended.push(hosted)
    }
    this.deleteQueues(ended)
  }

  override setBehind(isBehind: boolean): void {
    for (const mirror of this.mirrorsByEndpoint.values()) mirror.setBehind(isBehind)
    super.setBehind(isBehind)
  }

  /** Mirrors do not know which queues and exchanges are abandoned, and would offer them to a later tenant of the name. */
  override clear(): void {
    super.clear()
    if (!this.removals.isClearing && ![...this.topology.queuesByName.values()].some(({ isAbandoned }) => isAbandoned)) return
    for (const mirror of this.mirrorsByEndpoint.values()) mirror.close("the virtual host is deleted")
  }

  override apply(change: DefinitionChange, done?: Done): void {
    if (change.definition.kind === "policy") this.tell(change)
    super.apply(change, done)
  }

  override declareExchange(declaration: ExchangeDeclaration, done: Done): void {
    super.declareExchange(declaration, this.mirrored(done))
  }

  override deleteExchange(name: string, ifUnused: boolean, done: Done): void {
    super.deleteExchange(name, ifUnused, this.mirrored(done))
  }

  override bind(binding: Binding, done: Done): void {
    super.bind(binding, this.mirrored(done))
  }

  override unbind(binding: Binding, done: Done): void {
    super.unbind(binding, this.mirrored(done))
  }

  override putPolicy(policy: Policy, done: Done): void {
    super.putPolicy(policy, this.mirrored(done))
  }

  override deletePolicy(name: string, done: Done, isOperator?: boolean): void {
    super.deletePolicy(name, this.mirrored(done), isOperator)
  }

  override declareQueue(
    definition: QueueDefinition,
    owner: object | undefined,
    connection: object,
    done: Done<HostedQueue>
  ): void {
    // The client may be the owner itself, after a crash of its node. The name becomes free when that node is fenced.
    const holder = this.topology.hosted(definition.name)?.owner
    const seat = holder instanceof MirrorClient ? this.mirrorsByEndpoint.get(holder.endpoint) : undefined
    if (seat instanceof MirrorSeat)
      return void seat.callbacks.push(() => guarded(done, () => this.declareQueue(definition, owner, connection, done)))
    const declared: Done<HostedQueue> = (error, hosted) =>
      hosted?.queue instanceof RemoteQueue && hosted.queue.isRefused
        ? done(new AmqpError("internalError", `queue '${definition.name}' cannot be opened`))
        : done(error, hosted)
    super.declareQueue(definition, owner, connection, this.mirrored(declared))
  }

  override deleteQueue(hosted: HostedQueue, done: Done<number>, conditions?: DeleteConditions): void {
    super.deleteQueue(hosted, this.mirrored(done), conditions)
  }

  private tell(change: DefinitionChange, hosted?: HostedQueue): void {
    this.changeCount++
    if (hosted?.isDeleted === true) this.group.server.withdraw(hosted.id)
    for (const mirror of this.mirrorsByEndpoint.values()) mirror.changed(change, hosted)
  }

  /** Delays an answer until the mirrors have all changes so far. */
  mirrored<A>(done: Done<A>, which: (mirror: Mirror) => boolean = () => true): Done<A> {
    return (error, value) => {
      const mirrors = [...this.mirrorsByEndpoint.values()].filter(which)
      const all = new Gathering(mirrors.length + 1, { settled: () => done(error, value) }, 0)
      for (const mirror of mirrors) mirror.whenApplied(() => all.settled(0, true))
      all.settled(0, true)
    }
  }

  private refresh(done: () => void): void {
    if (this.used.size === 0) return done()
    let isDone = false
    const finish = (): void => {
      stop()
      if (!isDone) done()
      isDone = true
    }
    const stop = this.group.time.after(refreshMs, finish)
    const all = new Gathering(this.used.size, { settled: finish }, 0)
    for (const group of this.used) this.group.link(group).refresh(() => all.settled(0, true))
  }
}
