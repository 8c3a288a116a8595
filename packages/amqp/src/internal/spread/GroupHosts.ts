/**
 * What lets virtual hosts span shard groups, for one group: its queues and links, the homes that it has, and its mirrors of other homes.
 */
import type { Queue } from "@effectmq/queues/Queue"
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import type { ActiveGroup } from "@effectmq/cluster/ShardGroups"
import { Controller } from "@effectmq/metadata/Controller"
import { hostGroupOf } from "@effectmq/metadata/core/Placement"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type { WritePressure } from "@effectmq/queues/WritePressure"
import { hostLinkChannel } from "@effectmq/schemas/rpc/HostLink"
import * as Timeouts from "@effectmq/schemas/limits/Timeouts"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type { AmqpMessage } from "../../AmqpMessage.js"
import type { VirtualHost } from "../../exchanges/VirtualHost.js"
import { VirtualHosts, type VirtualHostsParts } from "../../VirtualHosts.js"
import { GroupQueues } from "./GroupQueues.js"
import { removeLeftovers } from "./Leftovers.js"
import { HomeHost } from "./HomeHost.js"
import { MirrorHost } from "./MirrorHost.js"
import { MirrorSession } from "./MirrorSession.js"
import type { PlacingPorts } from "./PlacingHost.js"
import { loggedStream } from "./loggedStream.js"

export interface SpreadPorts {
  readonly locator: () => string
  /** Gives a direct reply to a client of this node. */
  readonly reply: (host: VirtualHost, message: AmqpMessage) => void
  /** Ends the connections of these virtual hosts, in steps. `done` also waits for those of earlier calls. */
  readonly leave: (hosts: ReadonlySet<VirtualHost>, done?: () => void) => void
  /** Tells why this node's alarms block publishers, at once and after each change. Returns how to stop that. */
  readonly followAlarm: (listener: (reason: string | undefined) => void) => () => void
}

/** A client whose mirror is not ready by then is relayed. */
const mirrorMsMax = 5000

export class GroupHosts extends VirtualHosts {
  private readonly mirrorsByTenant = new Map<string, MirrorHost>()
  private readonly mirroringByTenant = new Map<string, Deferred.Deferred<void>>()
  private readonly pressure: WritePressure

  private constructor(
    parts: VirtualHostsParts,
    private readonly group: GroupQueues,
    private readonly spread: SpreadPorts
  ) {
    super(parts)
    this.pressure = group.pressure.branch()
  }

  /** undefined where the node has nothing to reach other groups by. */
  static make(active: ActiveGroup, parts: VirtualHostsParts, metadata: MetadataService, spread: SpreadPorts) {
    return Effect.gen(function* () {
      const { transport } = yield* ClusterContext
      const controller = Option.getOrUndefined(yield* Effect.serviceOption(Controller))
      if (transport === undefined || controller === undefined) return undefined
      const group = yield* GroupQueues.make(active, metadata, transport)
      const { run, time } = group
      const stopAlarm = spread.followAlarm((reason) => group.server.setAlarm(reason))
      yield* Effect.addFinalizer(() => Effect.sync(stopAlarm))
      yield* removeLeftovers(active.groupId, metadata, controller, parts.queues)
      const placing: PlacingPorts = {
        metadata,
        controller,
        run,
        locator: spread.locator,
        prepare: (...given) => hosts.prepare(...given)
      }
      const hosts: GroupHosts = new GroupHosts(
        { ...parts, makeHost: (...given) => new HomeHost(...given, placing, group) },
        group,
        spread
      )
      const open = (tenant: string, done: (host: HomeHost | undefined) => void): void => {
        if (hostGroupOf(metadata.image(), tenant) !== active.groupId) return done(undefined)
        run(Effect.map(hosts.open(tenant), (host) => done(host as HomeHost)))
      }
      const isHome = (host: HomeHost): boolean =>
        hostGroupOf(metadata.image(), host.tenant) === active.groupId && hosts.get(host.tenant) === host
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

  mirrorOf(tenant: string): VirtualHost | undefined {
    return this.mirrorsByTenant.get(tenant)
  }

  override mirrors(): Iterable<readonly [tenant: string, host: VirtualHost]> {
    return this.mirrorsByTenant
  }

  override *visitStoredQueues(visit: (queue: Queue, tenant: string) => void): Generator<void> {
    yield* super.visitStoredQueues(visit)
    this.group.server.forEachKept(visit)
  }

  override isIdle(tenant: string): boolean {
    return super.isIdle(tenant) && !this.mirroringByTenant.has(tenant) && this.mirrorsByTenant.get(tenant)?.isIdle !== false
  }

  override forget(tenant: string): void {
    const mirror = this.mirrorsByTenant.get(tenant)
    super.forget(tenant)
    this.mirrorsByTenant.delete(tenant)
    mirror?.close("the virtual host is deleted")
  }

  /** Tries to make `mirrorOf` answer. */
  openMirror(tenant: string): Effect.Effect<void> {
    return Effect.gen(this, function* () {
      if (this.mirrorsByTenant.has(tenant)) return void this.wasAskedFor.add(tenant)
      const known = this.mirroringByTenant.get(tenant)
      const mirroring = known ?? (yield* Deferred.make<void>())
      if (known === undefined) {
        this.mirroringByTenant.set(tenant, mirroring)
        const done = () => Deferred.unsafeDone(mirroring, Effect.void)
        this.group.run(
          Effect.ensuring(
            this.connectMirror(tenant),
            Effect.sync(() => this.mirroringByTenant.delete(tenant) && done())
          )
        )
      }
      yield* Timeouts.timeoutOption(Deferred.await(mirroring), mirrorMsMax)
    })
  }

  /** The group leaves the node. Connections end first, so that their queues hear of it. */
  stop(): void {
    this.spread.leave(new Set(this.mirrorsByTenant.values()))
    for (const mirror of this.mirrorsByTenant.values()) mirror.close("the shard group has left")
    this.group.stop()
  }

  private connectMirror(tenant: string): Effect.Effect<void> {
    const { group, mirrorsByTenant, pressure, spread } = this
    return Effect.flatMap(this.parts.topics(tenant, this), (topics) =>
      Effect.async<void>((resume) => {
        const finish = () => resume(Effect.void)
        const ready = (): void => {
          mirrorsByTenant.set(tenant, mirror)
          finish()
        }
        const ended = (): void => {
          if (mirrorsByTenant.get(tenant) === mirror) mirrorsByTenant.delete(tenant)
          spread.leave(new Set([mirror]))
          finish()
        }
        const ports = { group, pressure, ready, ended, reply: spread.reply }
        const mirror: MirrorHost = this.hostOf(tenant, topics, (...given) => new MirrorHost(...given, ports))
        group.connect(hostGroupOf(group.metadata.image(), tenant), hostLinkChannel, (stream) => mirror.connected(stream), finish)
        return Effect.sync(() => mirror.close("the shard group has left"))
      })
    )
  }
}
