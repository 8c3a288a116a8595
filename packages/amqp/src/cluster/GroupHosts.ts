/**
 * What lets virtual hosts span shard groups, for one group: its queues, its links, and the homes that it has.
 */
import type { Queue } from "@effectmq/queues/Queue"
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import type { ActiveGroup } from "@effectmq/cluster/ShardGroups"
import { Controller } from "@effectmq/metadata/Controller"
import { hostGroupOf } from "@effectmq/metadata/core/placement/Placement"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { hostLinkChannel } from "@effectmq/schemas/rpc/HostLink"
import { inSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import type { VirtualHost } from "../hosts/VirtualHost.js"
import { VirtualHosts, type VirtualHostsParts } from "../hosts/VirtualHosts.js"
import type { NodeLinks } from "./consumerNodes.js"
import { GroupQueues } from "./GroupQueues.js"
import { removeLeftovers } from "./Leftovers.js"
import { HomeHost } from "./HomeHost.js"
import type { ReportDrop } from "../messages/DroppedMessages.js"
import { waitUntil } from "../waitUntil.js"
import { gatherHoldings, type HeldMirror } from "./Holdings.js"
import type { TopicsWay } from "./MirrorTopics.js"
import type { NodeMirrors } from "./NodeMirrors.js"
import { MirrorSession } from "./MirrorSession.js"
import type { PlacingPorts } from "./PlacingHost.js"
import { loggedStream } from "./loggedStream.js"
import { lastingIdOf } from "./sentDefinitions.js"

export interface SpreadPorts {
  readonly locator: () => string
  readonly dropped: ReportDrop
  /** Gives a direct reply to a client of this node. */
  readonly reply: (host: VirtualHost, message: AmqpMessage) => void
  /** Ends the connections of these virtual hosts, in steps. `done` also waits for those of earlier calls. */
  readonly leave: (hosts: ReadonlySet<VirtualHost>, done?: () => void) => void
  /** Tells why this node's alarms block publishers, at once and after each change. Returns how to stop that. */
  readonly followAlarm: (listener: (reason: string | undefined, tenants?: ReadonlyArray<string>) => void) => () => void
}

export interface NodeParts extends NodeLinks {
  readonly mirrors: NodeMirrors
}

/** Messages of mirrors that take longer are still awaited by the later steps of the move. */
const releasedMsMax = 500
/** How long a planned move waits for the messages that the group has sent on. Its queues still serve meanwhile. */
const sentMsMax = 2000
/** How long its queues then pause for the deliveries in flight, and for the acknowledgements of links that are not resumable. */
const acknowledgedMsMax = 250

export class GroupHosts extends VirtualHosts {
  /** The topics that the node's mirrors publish to. */
  private readonly topicsByTenant = new Map<string, TopicsWay>()
  private readonly openingTopicsByTenant = new Map<string, Latch.Latch>()
  isLeaving = false

  private constructor(
    parts: VirtualHostsParts,
    private readonly group: GroupQueues,
    private readonly nodeMirrors: NodeMirrors | undefined,
    /** The mirrors of the virtual hosts that have yet to be opened. */
    private readonly heldByTenant: Map<string, ReadonlyArray<HeldMirror>>
  ) {
    super(parts)
  }

  /** undefined where the node has nothing to reach other groups by. */
  static make(active: ActiveGroup, parts: VirtualHostsParts, metadata: MetadataService, spread: SpreadPorts, node?: NodeParts) {
    return Effect.gen(function* () {
      const { transport } = yield* ClusterContext
      const controller = yield* Controller
      if (transport === undefined) return undefined
      let made: GroupHosts | undefined
      const ownQueue = (tenant: string, name: string, id: string): Queue | undefined => made?.unplacedQueue(tenant, name, id)
      const group = yield* GroupQueues.make(active, metadata, transport, spread.dropped, node && { ...node, ownQueue })
      const { run, time } = group
      const stopAlarm = spread.followAlarm((reason, tenants) => group.server.setAlarm(reason, tenants))
      yield* Effect.addFinalizer(() => Effect.sync(stopAlarm))
      yield* removeLeftovers(active.groupId, metadata, controller, parts.queues)
      const placing: PlacingPorts = {
        metadata,
        controller,
        run,
        locator: spread.locator,
        prepare: (...given) => hosts.prepare(...given)
      }
      const image = metadata.image()
      const hasHomes = parts.definitions.tenants().some((tenant) => hostGroupOf(image, tenant) === active.groupId)
      const held =
        hasHomes && node ? yield* gatherHoldings(group, node.transport, (asked) => node.mirrors.holdings(asked)) : undefined
      const hosts: GroupHosts = new GroupHosts(
        { ...parts, makeHost: (...given) => new HomeHost(...given, placing, group) },
        group,
        node?.mirrors,
        held ?? new Map()
      )
      made = hosts
      const open = (tenant: string, done: (host: HomeHost | undefined) => void): void => {
        if (hostGroupOf(metadata.image(), tenant) !== active.groupId) return done(undefined)
        run(Effect.map(hosts.open(tenant), (host) => done(host as HomeHost)))
      }
      const isHome = (host: HomeHost): boolean =>
        !hosts.isLeaving && hostGroupOf(metadata.image(), host.tenant) === active.groupId && hosts.get(host.tenant) === host
      yield* transport.accept(
        hostLinkChannel,
        loggedStream(run, (stream) => new MirrorSession(stream, { time, open, isHome, reply: spread.reply }).wire)
      )
      return hosts
    })
  }

  /** As `PlacingPorts.prepare`. */
  prepare(to: number, tenant: string, name: string, waitMs: number, done: (isDone: boolean) => void): void {
    const { group, parts } = this
    if (to !== group.groupId)
      group.link(to).call({ is: "prepare", tenant, name }, waitMs, (answer) => done(answer?.isDone === true))
    else parts.run(Effect.map(Effect.isSuccess(parts.queues.prepare?.(tenant, name) ?? Effect.void), done))
  }

  /** A stored queue without an id of its own has had another id at the former home. */
  private unplacedQueue(tenant: string, name: string, id: string): Queue | undefined {
    const hosted = this.get(tenant)?.topology.hosted(name)
    if (hosted === undefined || hosted.definition.placement !== undefined) return undefined
    return hosted.id === id || lastingIdOf(hosted) === "" ? hosted.queue : undefined
  }

  /** Opens the virtual hosts that have mirrors, also if they have nothing stored. */
  get openMirrored(): Effect.Effect<void> {
    return Effect.forEach([...this.heldByTenant.keys()], (tenant) => this.open(tenant), { discard: true })
  }

  protected override adopt(tenant: string, host: VirtualHost): Effect.Effect<void> {
    const held = this.heldByTenant.get(tenant)
    this.heldByTenant.delete(tenant)
    return held === undefined ? Effect.void : inSteps("amqp.group-hosts", () => (host as HomeHost).adopt(held))
  }

  override *visitStoredQueues(visit: (queue: Queue, tenant: string) => void): Generator<void> {
    yield* super.visitStoredQueues(visit)
    this.group.server.forEachKept(visit)
  }

  override isIdle(tenant: string): boolean {
    return super.isIdle(tenant) && !this.openingTopicsByTenant.has(tenant) && this.nodeMirrors?.topicsOf(tenant) === undefined
  }

  override forget(tenant: string): void {
    super.forget(tenant)
    this.topicsByTenant.delete(tenant)
  }

  /** Returns undefined, and begins to open them, if the topics are not open. */
  topicsOf(tenant: string): TopicsWay | undefined {
    const { openingTopicsByTenant, topicsByTenant } = this
    const known = topicsByTenant.get(tenant)
    if (known !== undefined || openingTopicsByTenant.has(tenant)) return known
    const latch = Latch.makeUnsafe()
    openingTopicsByTenant.set(tenant, latch)
    const opened = Effect.map(this.parts.topics(tenant, this), (topics) => void topicsByTenant.set(tenant, topics))
    const ended = Effect.map(latch.open, () => openingTopicsByTenant.delete(tenant))
    this.parts.run(Effect.ensuring(opened, ended))
    return undefined
  }

  openTopics(tenant: string): Effect.Effect<void> {
    return Effect.suspend(
      () => (this.topicsOf(tenant) ? undefined : this.openingTopicsByTenant.get(tenant)?.await) ?? Effect.void
    )
  }

  /** The first step of a planned move. Mirrors stop sending messages to the group's topics while those can still pass them on. */
  releaseMirrors(isLost: () => boolean): Effect.Effect<void> {
    const { nodeMirrors, topicsByTenant } = this
    const mirrors = () => [...this.all()].flatMap(([, host]) => [...(host as HomeHost).mirrorsByEndpoint.values()])
    const isUsed = () =>
      mirrors().some(({ isBusy }) => isBusy) ||
      [...topicsByTenant].some(([tenant, way]) => nodeMirrors?.topicsOf(tenant)?.isUsing(way))
    return Effect.suspend(() => {
      this.isLeaving = true
      for (const mirror of mirrors()) mirror.announceMove()
      return waitUntil(() => isLost() || !isUsed(), releasedMsMax)
    })
  }

  /** The last step. It lets the work in flight end, so that little has to be repeated. */
  quiesce(isLost: () => boolean): Effect.Effect<void> {
    const { group } = this
    return Effect.gen(function* () {
      yield* waitUntil(() => isLost() || !group.hasUnansweredPublishes, sentMsMax)
      group.server.isLeaving = true
      yield* waitUntil(() => isLost() || !group.server.isBusy, acknowledgedMsMax)
    })
  }

  /** The group leaves the node. */
  stop(): void {
    this.isLeaving = true
    for (const [, host] of this.all()) (host as HomeHost).closeMirrors()
    for (const [tenant, way] of this.topicsByTenant) this.nodeMirrors?.topicsOf(tenant)?.abandon(way)
    this.group.stop()
  }
}
