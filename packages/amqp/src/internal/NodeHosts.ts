/**
 * AMQP's controller: opens the virtual hosts of each shard group on this node, and presents them as one set.
 */
import type { Queue } from "@effectmq/queues/Queue"
import { forEachInSteps } from "@effectmq/schemas/Ticks"
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import * as FixedPlacement from "@effectmq/cluster/FixedPlacement"
import { type Activations, type ActiveGroup, areMoving, register } from "@effectmq/cluster/ShardGroups"
import { borrowSpace, Messaging } from "@effectmq/messaging/Messaging"
import { topicOf } from "@effectmq/metadata/core/Image"
import { amqpHomesTopic, hostGroupOf, sharesPartitions } from "@effectmq/metadata/core/Placement"
import { Metadata, type MetadataService } from "@effectmq/metadata/Metadata"
import { defaultTenant } from "@effectmq/schemas/Ids"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Option from "effect/Option"
import { type HostHome, homeElsewhere } from "../cluster/HostHomes.js"
import { countOf, Definitions } from "../Definitions.js"
import type { VirtualHost } from "../exchanges/VirtualHost.js"
import { Queues } from "../Queues.js"
import { openTopics } from "../SharedTopics.js"
import { VirtualHosts, type VirtualHostsParts } from "../VirtualHosts.js"
import { Controller } from "@effectmq/metadata/Controller"
import { canSpread } from "./spread/canSpread.js"
import { GroupHosts, type SpreadPorts } from "./spread/GroupHosts.js"
import { HomeHost } from "./spread/HomeHost.js"
import { PlacingHost } from "./spread/PlacingHost.js"

type CommonParts = Omit<VirtualHostsParts, "definitions" | "queues" | "topics">

const partsOf = (common: CommonParts, metadata: MetadataService | undefined) =>
  Effect.map(
    Effect.all([Definitions, Queues, Messaging]),
    ([definitions, queues, messaging]): VirtualHostsParts => ({
      ...common,
      definitions,
      queues,
      topics: (tenant, holder) =>
        openTopics(messaging, tenant, queues.pressure, metadata, holder && borrowSpace(messaging, tenant, holder))
    })
  )

const activate = (group: ActiveGroup, common: CommonParts, metadata: MetadataService | undefined, spread: SpreadPorts) =>
  Effect.gen(function* () {
    // A failed restore keeps its hold, because the other groups would take the partial routes as complete.
    const releaseJoin = (yield* Messaging).holdJoin?.()
    const parts = yield* partsOf(common, metadata)
    const { definitions } = parts
    const spanning =
      metadata !== undefined && (yield* areMoving) ? yield* GroupHosts.make(group, parts, metadata, spread) : undefined
    const hosts = spanning ?? new VirtualHosts(parts)
    const run = yield* FiberSet.makeRuntime<never>()
    /** Elsewhere nobody may gather messages in its queues. */
    const isOwn = (tenant: string) =>
      metadata === undefined || !sharesPartitions(metadata.image()) || hostGroupOf(metadata.image(), tenant) === group.groupId
    const openOwn = Effect.suspend(() => {
      const closed = definitions.tenants().filter((tenant) => hosts.get(tenant) === undefined && isOwn(tenant))
      return forEachInSteps(
        closed.filter((tenant) => (countOf(definitions, tenant) ?? 0) > 0),
        (tenant) => hosts.open(tenant)
      )
    })
    const stopDefinitions = definitions.onChange(
      (tenant, changes, wasTenantDeleted) => {
        hosts.changed(tenant, changes, wasTenantDeleted)
        // An import on another node can give a virtual host its first queues.
        const isNew = hosts.get(tenant) === undefined && isOwn(tenant) && changes.some(({ change }) => change === "put")
        if (isNew) run(Effect.zipRight(Effect.yieldNow(), hosts.open(tenant)))
      },
      (large) => {
        hosts.changedInSteps(large)
        run(Effect.zipRight(Effect.yieldNow(), openOwn))
      }
    )
    const leaveWhere = (isLeaving: (tenant: string) => boolean) => {
      const leaving = [...hosts.all()].flatMap(([tenant, host]) => (isLeaving(tenant) ? [host] : []))
      spread.leave(new Set(leaving))
      for (const host of leaving) if (host instanceof HomeHost) host.closeMirrors()
    }
    const stopSlots = metadata?.onChange(({ after, before }) => {
      if (topicOf(after, defaultTenant, amqpHomesTopic) === topicOf(before, defaultTenant, amqpHomesTopic)) return
      leaveWhere((tenant) => (hostGroupOf(after, tenant) ?? group.groupId) !== group.groupId)
      run(openOwn)
    })
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        stopDefinitions()
        hosts.stopChanges()
        stopSlots?.()
      })
    )
    group.onLeave(() => {
      hosts.expiry.pause()
      leaveWhere(() => true)
      if (group.isLost()) return spanning?.stop()
      // The connections need the links to other groups to give their unacknowledged messages back.
      spread.leave(new Set(Array.from(hosts.mirrors(), ([, mirror]) => mirror)), () => spanning?.stop())
    })
    yield* Effect.addFinalizer(() => Effect.async<void>((resume) => spread.leave(new Set(), () => resume(Effect.void))))
    hosts.expiry.pause()
    yield* openOwn
    releaseJoin?.()
    yield* group.afterActivation(
      Effect.suspend(() => hosts.expiry.resume(Array.from(hosts.all(), ([, { topology }]) => topology)))
    )
    return hosts
  })

export class NodeHosts extends VirtualHosts {
  private constructor(
    parts: VirtualHostsParts,
    private readonly groups: Activations<VirtualHosts>,
    private readonly metadata: MetadataService | undefined,
    private readonly nodeId: number | undefined,
    private readonly spread: SpreadPorts
  ) {
    super(parts)
  }

  static make(common: CommonParts, spread: SpreadPorts) {
    return Effect.gen(function* () {
      const metadata = Option.getOrUndefined(yield* Effect.serviceOption(Metadata))
      const nodeId = (yield* ClusterContext).transport?.nodeId
      const groups = yield* register((group) => activate(group, common, metadata, spread))
      if (nodeId !== undefined) yield* FixedPlacement.start(nodeId)
      const controller = Option.getOrUndefined(yield* Effect.serviceOption(Controller))
      const prepare: GroupHosts["prepare"] = (to, tenant, name, waitMs, done) => {
        const hosts = groups.get(to) ?? groups.all()[0]
        if (hosts instanceof GroupHosts) hosts.prepare(to, tenant, name, waitMs, done)
        else done(false)
      }
      const placing = metadata &&
        controller && { metadata, controller, prepare, run: common.run, locator: spread.locator, isDetached: true }
      const makeHost: VirtualHostsParts["makeHost"] = placing && ((...given) => new PlacingHost(...given, placing))
      return new NodeHosts({ ...(yield* partsOf(common, metadata)), makeHost }, groups, metadata, nodeId, spread)
    })
  }

  readonly home = (tenant: string): HostHome =>
    this.metadata === undefined || this.groupOf(tenant) !== undefined
      ? { is: "here" }
      : homeElsewhere(this.metadata.image(), this.nodeId, tenant)

  override get(tenant: string): VirtualHost | undefined {
    return this.groupOf(tenant)?.get(tenant)
  }

  override all(): Iterable<readonly [tenant: string, host: VirtualHost]> {
    return this.groups.all().flatMap((hosts) => [...hosts.all()])
  }

  override mirrors(): Iterable<readonly [tenant: string, host: VirtualHost]> {
    return this.groups.all().flatMap((hosts) => [...hosts.mirrors()])
  }

  override *visitStoredQueues(visit: (queue: Queue, tenant: string) => void): Generator<void> {
    for (const hosts of this.groups.all()) yield* hosts.visitStoredQueues(visit)
  }

  /** Whether this node can serve a client of a virtual host that is elsewhere. A limit of connections is counted at the home. */
  readonly mirror = (tenant: string): Effect.Effect<boolean> =>
    Effect.suspend(() => {
      const isWanted = this.spread.locator() !== "home" && this.parts.definitions.connectionsMax(tenant) === undefined
      return isWanted ? Effect.map(this.openMirror(tenant), (mirror) => mirror !== undefined) : Effect.succeed(false)
    })

  /** Returns how to stop. Without metadata the listener is never called. */
  onMetadataChange(listener: Parameters<MetadataService["onChange"]>[0]): () => void {
    return this.metadata?.onChange(listener) ?? (() => {})
  }

  /** The virtual host or a mirror of it, for the broker's own messages. */
  reach(tenant: string): Effect.Effect<VirtualHost | undefined> {
    return Effect.suspend(() => {
      const { is } = this.home(tenant)
      return is === "here" ? this.openLive(tenant) : is === "there" ? this.openMirror(tenant) : Effect.succeed(undefined)
    })
  }

  private openMirror(tenant: string): Effect.Effect<VirtualHost | undefined> {
    const [first] = this.groups.all()
    if (!(first instanceof GroupHosts) || this.metadata === undefined || !canSpread(this.metadata.image()))
      return Effect.succeed(undefined)
    return Effect.map(first.openMirror(tenant), () => this.mirrorOf(tenant))
  }

  override open(tenant: string): Effect.Effect<VirtualHost> {
    return Effect.suspend(() => this.groupOf(tenant)?.open(tenant) ?? this.detached(tenant))
  }

  /** For a client: undefined if it has left this node meanwhile. */
  openLive(tenant: string): Effect.Effect<VirtualHost | undefined> {
    return Effect.suspend(() =>
      this.groupOf(tenant) === undefined
        ? Effect.succeed(this.mirrorOf(tenant))
        : Effect.map(this.open(tenant), (host) => (this.get(tenant) === host ? host : undefined))
    )
  }

  private mirrorOf(tenant: string): VirtualHost | undefined {
    const [first] = this.groups.all()
    return first instanceof GroupHosts ? first.mirrorOf(tenant) : undefined
  }

  private groupOf(tenant: string): VirtualHosts | undefined {
    const image = this.metadata?.image()
    return image !== undefined && sharesPartitions(image) ? this.groups.get(hostGroupOf(image, tenant)) : this.groups.all()[0]
  }
}
