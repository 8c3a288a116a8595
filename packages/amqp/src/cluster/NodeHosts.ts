/**
 * AMQP's controller: opens the virtual hosts of each shard group on this node, and presents them as one set. In a cluster, clients
 * use the mirrors of the node.
 */
import type { Queue } from "@effectmq/queues/Queue"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { forEachInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import * as FixedPlacement from "@effectmq/cluster/placement/FixedPlacement"
import { type Activations, type ActiveGroup, areMoving, register } from "@effectmq/cluster/ShardGroups"
import { Messaging } from "@effectmq/messaging/Messaging"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { amqpHomesTopic, hostGroupOf, sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import { Metadata, type MetadataService } from "@effectmq/metadata/Metadata"
import { defaultTenant } from "@effectmq/schemas/Ids"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import { type HostHome, homeElsewhere } from "../hosts/HostHomes.js"
import { countOf, Definitions } from "../Definitions.js"
import type { VirtualHost } from "../hosts/VirtualHost.js"
import { Queues } from "../Queues.js"
import { openTopics } from "../topics/SharedTopics.js"
import { noTopics, VirtualHosts, type VirtualHostsParts } from "../hosts/VirtualHosts.js"
import { Controller } from "@effectmq/metadata/Controller"
import { canMirror } from "../queue/canSpread.js"
import { serveConsumers } from "./consumerNodes.js"
import { GroupHosts, type NodeParts, type SpreadPorts } from "./GroupHosts.js"
import { serveHoldings } from "./Holdings.js"
import { loggedStream } from "./loggedStream.js"
import type { MirrorHost } from "./MirrorHost.js"
import { NodeMirrors } from "./NodeMirrors.js"
import { QueueLinks } from "./QueueLinks.js"
import { foreignTopicOf } from "../queue/StreamTopics.js"
import { scopedTime } from "@effectmq/messaging/scheduling/groupTime"
import { systemTime } from "@effectmq/runtime/clock/Time"
import { holdingsChannel } from "@effectmq/schemas/rpc/HostLink"
import { consumersChannel } from "@effectmq/schemas/rpc/QueueLink"
import { HomeHost } from "./HomeHost.js"
import { PlacingHost } from "./PlacingHost.js"

type CommonParts = Omit<VirtualHostsParts, "definitions" | "queues" | "topics">

/** A client whose mirror is not ready by then is served by the home. */
const mirrorMsMax = 8000
const mirrorRetryMs = 50

const partsOf = (common: CommonParts, metadata: MetadataService) =>
  Effect.map(
    Effect.all([Definitions, Queues, Messaging]),
    ([definitions, queues, messaging]): VirtualHostsParts => ({
      ...common,
      definitions,
      queues,
      topics: (tenant, holder) =>
        openTopics(messaging, tenant, queues.pressure, metadata, holder && messaging.borrow(tenant, holder), common.authorizer)
    })
  )

const activate = (group: ActiveGroup, common: CommonParts, metadata: MetadataService, spread: SpreadPorts, node?: NodeParts) =>
  Effect.gen(function* () {
    // A failed restore keeps its hold, because the other groups would take the partial routes as complete.
    const releaseJoin = (yield* Messaging).holdJoin?.()
    const parts = yield* partsOf(common, metadata)
    const { definitions } = parts
    const spanning = (yield* areMoving) ? yield* GroupHosts.make(group, parts, metadata, spread, node) : undefined
    const hosts = spanning ?? new VirtualHosts(parts)
    const run = yield* FiberSet.makeRuntime<never>()
    /** Elsewhere nobody may gather messages in its queues. */
    const isOwn = (tenant: string) =>
      !sharesPartitions(metadata.image()) || hostGroupOf(metadata.image(), tenant) === group.groupId
    const openOwn = Effect.suspend(() => {
      const closed = definitions.tenants().filter((tenant) => hosts.get(tenant) === undefined && isOwn(tenant))
      return forEachInSteps(
        "amqp.node-hosts",
        closed.filter((tenant) => (countOf(definitions, tenant) ?? 0) > 0),
        (tenant) => hosts.open(tenant)
      )
    })
    const stopDefinitions = definitions.onChange(
      (tenant, changes, wasTenantDeleted) => {
        hosts.changed(tenant, changes, wasTenantDeleted)
        // An import on another node can give a virtual host its first queues.
        const isNew = hosts.get(tenant) === undefined && isOwn(tenant) && changes.some(({ change }) => change === "put")
        if (isNew) run(Effect.andThen(Effect.yieldNow, hosts.open(tenant)))
      },
      (large) => {
        hosts.changedInSteps(large)
        run(Effect.andThen(Effect.yieldNow, openOwn))
      }
    )
    const leaveWhere = (isLeaving: (tenant: string) => boolean) => {
      const leaving = [...hosts.all()].flatMap(([tenant, host]) => (isLeaving(tenant) ? [host] : []))
      spread.leave(new Set(leaving))
      return leaving
    }
    const stopSlots = metadata.onChange(({ after, before }) => {
      if (topicOf(after, defaultTenant, amqpHomesTopic) === topicOf(before, defaultTenant, amqpHomesTopic)) return
      const left = leaveWhere((tenant) => (hostGroupOf(after, tenant) ?? group.groupId) !== group.groupId)
      for (const host of left) if (host instanceof HomeHost) host.closeMirrors()
      run(openOwn)
    })
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        stopDefinitions()
        hosts.stopChanges()
        stopSlots()
      })
    )
    if (spanning !== undefined) group.handover?.onDeparture(() => spanning.releaseMirrors(() => group.isLost()))
    group.onLeave(() => {
      hosts.expiry.pause()
      leaveWhere(() => true)
      if (group.isLost()) spanning?.stop()
    })
    if (spanning !== undefined)
      yield* Effect.addFinalizer(() =>
        Effect.map(
          spanning.quiesce(() => group.isLost()),
          () => spanning.stop()
        )
      )
    // The connections need the links to other groups to give their unacknowledged messages back, so they end first.
    yield* Effect.addFinalizer(() => awaitCallback<void>((resume) => spread.leave(new Set(), () => resume(Effect.void))))
    hosts.expiry.pause()
    yield* spanning?.openMirrored ?? Effect.void
    yield* openOwn
    releaseJoin?.()
    yield* group.afterActivation(
      Effect.suspend(() => hosts.expiry.resume(Array.from(hosts.all(), ([, { topology }]) => topology)))
    )
    return hosts
  })

export class NodeHosts extends VirtualHosts {
  /** Absent if the node is alone, or if its shard group cannot move. */
  private nodeMirrors: NodeMirrors | undefined

  private constructor(
    parts: VirtualHostsParts,
    private readonly groups: Activations<VirtualHosts>,
    private readonly metadata: MetadataService,
    private readonly nodeId: number | undefined
  ) {
    super(parts)
  }

  static make(common: CommonParts, spread: SpreadPorts) {
    return Effect.gen(function* () {
      const metadata = yield* Metadata
      const nodeId = (yield* ClusterContext).transport?.nodeId
      let node: NodeParts | undefined
      const groups = yield* register((group) => activate(group, common, metadata, spread, node))
      if (nodeId !== undefined) yield* FixedPlacement.start(nodeId)
      const controller = yield* Controller
      const prepare: GroupHosts["prepare"] = (to, tenant, name, waitMs, done) => {
        const hosts = groups.get(to) ?? groups.all()[0]
        if (hosts instanceof GroupHosts) hosts.prepare(to, tenant, name, waitMs, done)
        else done(false)
      }
      const placing = { metadata, controller, prepare, run: common.run, locator: spread.locator, isDetached: true }
      const makeHost: VirtualHostsParts["makeHost"] = (...given) => new PlacingHost(...given, placing)
      const hosts = new NodeHosts({ ...(yield* partsOf(common, metadata)), makeHost }, groups, metadata, nodeId)
      // Groups that can move are activated only after all protocols have started.
      node = yield* hosts.startMirrors(metadata, spread)
      return hosts
    })
  }

  private startMirrors(metadata: MetadataService, { dropped, leave, reply }: SpreadPorts) {
    return Effect.gen({ self: this }, function* () {
      const { groups, transport } = yield* ClusterContext
      const endpoint = groups?.endpoint
      if (endpoint === undefined || transport === undefined) return undefined
      const { publishRules } = yield* Messaging
      const { pressure } = this.parts.queues
      const [time, run] = [yield* scopedTime(systemTime), yield* FiberSet.makeRuntime<never>()]
      const origin = { groupId: endpoint.nodeId, epoch: 0 }
      const queues = {
        ...this.parts.queues,
        foreignTopic: (tenant: string, name: string) => foreignTopicOf(metadata, tenant, name)
      }
      const rewritten = (topic: string) => {
        const verdict = publishRules?.current.judge(topic)
        return verdict?.refusal === undefined ? verdict?.topic : undefined
      }
      const links = new QueueLinks({ origin, metadata, transport: endpoint, pressure, time, run, dropped, areResumable: true })
      const mirrors = new NodeMirrors({
        links,
        pressure: pressure.branch(),
        hostOf: (tenant, topics, make) =>
          this.hostOf(tenant, { ...noTopics, load: topics.load, share: topics.share.bind(topics), rewritten }, make, queues),
        firstGroup: () => this.firstGroup,
        isLimited: (tenant, user) => this.isLimited(tenant, user),
        reply,
        leave
      })
      this.nodeMirrors = mirrors
      const stop = metadata.onChange(({ tenants }) => {
        for (const tenant of tenants.removed.keys()) mirrors.retire(tenant)
        for (const [tenant, { after, before }] of tenants.changed)
          if (after.createdAtMs !== before.createdAtMs) mirrors.retire(tenant)
      })
      yield* Effect.addFinalizer(() => Effect.sync(stop))
      yield* transport.accept(
        holdingsChannel,
        loggedStream(
          run,
          serveHoldings(time, (request) => mirrors.holdings(request))
        )
      )
      yield* transport.accept(consumersChannel, loggedStream(run, serveConsumers(links)))
      return { links, mirrors, transport }
    })
  }

  /** As `NodeMirrors.stop`. */
  get stopMirrors(): Effect.Effect<void> {
    return this.nodeMirrors?.stop ?? Effect.void
  }

  readonly home = (tenant: string): HostHome =>
    this.groupOf(tenant) !== undefined ? { is: "here" } : homeElsewhere(this.metadata.image(), this.nodeId, tenant)

  override get(tenant: string): VirtualHost | undefined {
    return this.groupOf(tenant)?.get(tenant)
  }

  override all(): Iterable<readonly [tenant: string, host: VirtualHost]> {
    return this.groups.all().flatMap((hosts) => [...hosts.all()])
  }

  override mirrors(): Iterable<readonly [tenant: string, host: VirtualHost]> {
    return this.nodeMirrors?.all() ?? []
  }

  override *visitStoredQueues(visit: (queue: Queue, tenant: string) => void): Generator<void> {
    for (const hosts of this.groups.all()) yield* hosts.visitStoredQueues(visit)
  }

  /** Opens this node's mirror of the virtual host, and returns whether it can serve clients. */
  readonly mirror = (tenant: string): Effect.Effect<boolean> =>
    Effect.map(this.openMirror(tenant), (mirror) => mirror !== undefined)

  /** Returns how to stop. */
  onMetadataChange(listener: Parameters<MetadataService["onChange"]>[0]): () => void {
    return this.metadata.onChange(listener)
  }

  /** The virtual host or a mirror of it, for the broker's own messages. */
  reach(tenant: string): Effect.Effect<VirtualHost | undefined> {
    return Effect.suspend(() => {
      const { is } = this.home(tenant)
      return is === "here" ? this.openHome(tenant) : this.openMirror(tenant)
    })
  }

  private openMirror(tenant: string): Effect.Effect<MirrorHost | undefined> {
    return Effect.gen({ self: this }, function* () {
      const { metadata, nodeMirrors } = this
      if (nodeMirrors === undefined) return undefined
      const isMissing = () =>
        nodeMirrors.get(tenant) === undefined && this.home(tenant).is !== "lost" && canMirror(metadata.image())
      const opened = Effect.gen({ self: this }, function* () {
        while (isMissing()) {
          yield* nodeMirrors.open(tenant)
          if (isMissing()) yield* Effect.sleep(mirrorRetryMs)
        }
        if (nodeMirrors.get(tenant) !== undefined) yield* this.firstGroup?.openTopics(tenant) ?? Effect.void
      })
      yield* Effect.timeoutOption(opened, mirrorMsMax)
      return nodeMirrors.get(tenant)
    })
  }

  override open(tenant: string): Effect.Effect<VirtualHost> {
    return Effect.suspend(() => this.groupOf(tenant)?.open(tenant) ?? this.detached(tenant))
  }

  /** For a client: undefined if it has left this node meanwhile. */
  openLive(tenant: string): Effect.Effect<VirtualHost | undefined> {
    return Effect.suspend(() => {
      const mirror = this.nodeMirrors?.get(tenant)
      return mirror === undefined && this.groupOf(tenant) !== undefined ? this.openHome(tenant) : Effect.succeed(mirror)
    })
  }

  private openHome(tenant: string): Effect.Effect<VirtualHost | undefined> {
    return Effect.map(this.open(tenant), (host) => (this.get(tenant) === host ? host : undefined))
  }

  private get firstGroup(): GroupHosts | undefined {
    return this.groups.all().find((hosts): hosts is GroupHosts => hosts instanceof GroupHosts && !hosts.isLeaving)
  }

  private isLimited(tenant: string, user: string): boolean {
    const { definitions } = this.parts
    return definitions.connectionsMax(tenant) !== undefined || definitions.userLimits(user) !== undefined
  }

  private groupOf(tenant: string): VirtualHosts | undefined {
    const image = this.metadata.image()
    return sharesPartitions(image) ? this.groups.get(hostGroupOf(image, tenant)) : this.groups.all()[0]
  }
}
