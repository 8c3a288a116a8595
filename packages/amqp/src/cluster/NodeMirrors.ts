/**
 * The mirrors of one node, and their links. They do not depend on the shard groups that the node owns. See docs/architecture/amqp-queues.md#failover.
 */
import { randomUUID } from "node:crypto"
import { groupOf, isAlive } from "@effectmq/metadata/core/placement/Groups"
import { hostGroupOf } from "@effectmq/metadata/core/placement/Placement"
import type { WritePressure } from "@effectmq/queues/scheduling/WritePressure"
import { nodeOfEndpoint } from "@effectmq/schemas/rpc/GroupLink"
import { type Holding, type HoldingsRequest, hostLinkChannel } from "@effectmq/schemas/rpc/HostLink"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import type { VirtualHost } from "../hosts/VirtualHost.js"
import type { HostPorts } from "../hosts/HostPorts.js"
import { waitUntil } from "../waitUntil.js"
import { objectsOf } from "./Holdings.js"
import { MirrorHost, type MirrorPorts } from "./MirrorHost.js"
import { MirrorTopics, type TopicsWay } from "./MirrorTopics.js"
import type { QueueLinks } from "./QueueLinks.js"

export interface NodeMirrorsPorts {
  readonly links: QueueLinks
  readonly pressure: WritePressure
  /** Gives a mirror the ports of a virtual host. */
  hostOf(tenant: string, topics: MirrorTopics, make: (name: string, ports: HostPorts) => MirrorHost): MirrorHost
  firstGroup(): { topicsOf(tenant: string): TopicsWay | undefined } | undefined
  isLimited(tenant: string, user: string): boolean
  reply(host: VirtualHost, message: AmqpMessage): void
  /** Ends the connections of these virtual hosts. */
  leave(hosts: ReadonlySet<VirtualHost>): void
}

interface Entry {
  readonly mirror: MirrorHost
  readonly topics: MirrorTopics
  readonly home: number
  /** Opens when the mirror is ready or has ended. */
  readonly settled: Latch.Latch
  /** The attempts to connect since the mirror was last current. */
  attemptCount: number
  /** Defined while the home is online and takes no link. */
  stopWatch?: (() => void) | undefined
}

/** A planned move ends within the quick attempts. */
const retry = { quickMs: 40, quickCount: 50, laterMs: 200 }
/** A home that is online and out of reach gives the seat up after `applyMsMax`. The mirror stops routing before that, and ends if the pause lasts. */
const unreachable = { pauseMs: 8000, endMs: 20_000 }
/** The review of rights closes the clients of a deleted tenant first, and tells them why. */
const deletedCloseMs = 1000
const flushMsMax = 10_000

export class NodeMirrors {
  private readonly entriesByTenant = new Map<string, Entry>()
  private isStopped = false

  constructor(private readonly ports: NodeMirrorsPorts) {}

  /** The tenant's mirror, if it is ready. */
  get(tenant: string): MirrorHost | undefined {
    const mirror = this.entriesByTenant.get(tenant)?.mirror
    return mirror?.version === undefined ? undefined : mirror
  }

  *all(): Generator<readonly [tenant: string, mirror: MirrorHost]> {
    for (const [tenant, { mirror }] of this.entriesByTenant) yield [tenant, mirror]
  }

  topicsOf(tenant: string): MirrorTopics | undefined {
    return this.entriesByTenant.get(tenant)?.topics
  }

  /** Makes one attempt to open the tenant's mirror, or joins the attempt that is under way. */
  open(tenant: string): Effect.Effect<void> {
    return Effect.suspend(() => (this.entriesByTenant.get(tenant) ?? this.create(tenant))?.settled.await ?? Effect.void)
  }

  /** The tenant is deleted. Its transient objects must not reach a later tenant of the name. */
  retire(tenant: string): void {
    const mirror = this.entriesByTenant.get(tenant)?.mirror
    this.entriesByTenant.delete(tenant)
    if (mirror !== undefined) this.ports.links.time.after(deletedCloseMs, () => mirror.close("the virtual host is deleted"))
  }

  /** Each mirror leaves its former home first, so it does not change while it is read. */
  *holdings({ epoch, group }: HoldingsRequest): Generator<Holding | undefined> {
    for (const [tenant, { home, mirror }] of this.entriesByTenant) {
      const { mirrorId, version } = mirror
      if (home !== group || version === undefined || version.epoch > epoch) continue
      mirror.disconnect("the virtual host has a new home")
      yield { is: "mirror", tenant, mirrorId, version }
      yield* objectsOf(mirror, home)
    }
  }

  /** To be run when the node has no clients left. Waits until their messages are stored. */
  readonly stop: Effect.Effect<void> = Effect.gen({ self: this }, function* () {
    const { links, pressure } = this.ports
    if (this.isStopped) return
    this.isStopped = true
    const isFlushed = () =>
      !links.hasUnansweredPublishes && pressure.isIdle && [...this.entriesByTenant.values()].every(({ topics }) => topics.isIdle)
    yield* waitUntil(isFlushed, flushMsMax)
    for (const { mirror } of this.entriesByTenant.values()) mirror.close("the node stops")
    links.stop()
  })

  private create(tenant: string): Entry | undefined {
    const { entriesByTenant, ports } = this
    const { links, pressure } = ports
    const image = links.metadata.image()
    const home = hostGroupOf(image, tenant)
    if (home === undefined || this.isStopped || !image.tenantsById.has(tenant)) return undefined
    const throughHome: TopicsWay = {
      share: (message, publisher, rights) => {
        mirror.sendToHome({ is: "share", messageId: randomUUID(), actor: rights?.actor?.() }, message, publisher, 0)
        return 1
      }
    }
    const way = () => {
      const group = ports.firstGroup()
      return group === undefined || mirror.isEnded ? throughHome : group.topicsOf(tenant)
    }
    const topics = new MirrorTopics({ pressure, dropped: links.dropped, time: links.time, way })
    const mirrorPorts: MirrorPorts = {
      links,
      pressure,
      reply: ports.reply,
      isLimited: (user) => ports.isLimited(tenant, user),
      ready: () => {
        entry.attemptCount = 0
        entry.settled.openUnsafe()
      },
      disconnected: () => this.connectLater(entry),
      ended: () => {
        if (entriesByTenant.get(tenant) === entry) entriesByTenant.delete(tenant)
        entry.stopWatch?.()
        ports.leave(new Set([mirror]))
        entry.settled.openUnsafe()
      }
    }
    const mirror = ports.hostOf(tenant, topics, (name, hostPorts) => new MirrorHost(name, hostPorts, tenant, mirrorPorts))
    const entry: Entry = {
      mirror,
      topics,
      home,
      settled: Latch.makeUnsafe(),
      attemptCount: 0
    }
    entriesByTenant.set(tenant, entry)
    this.connect(entry)
    return entry
  }

  private connectLater(entry: Entry): void {
    const delayMs = entry.attemptCount === 0 ? 0 : entry.attemptCount < retry.quickCount ? retry.quickMs : retry.laterMs
    entry.attemptCount++
    this.ports.links.time.after(delayMs, () => this.connect(entry))
  }

  private connect(entry: Entry): void {
    const { links } = this.ports
    const { home, mirror } = entry
    if (mirror.isEnded) return
    const image = links.metadata.image()
    const group = groupOf(image, home)
    const nodeId = nodeOfEndpoint(links.groupId)
    const isCurrent = this.entriesByTenant.get(mirror.tenant) === entry && hostGroupOf(image, mirror.tenant) === home
    if (!isCurrent) return mirror.close("the virtual host begins again")
    if (group?.owner !== nodeId && !isAlive(image, nodeId)) return mirror.close("the node is fenced")
    if (group?.isOpen === true && isAlive(image, group.owner)) entry.stopWatch ??= this.watchReach(entry)
    else entry.stopWatch?.()
    const failed = () => (mirror.version === undefined ? mirror.close("the home is out of reach") : this.connectLater(entry))
    const connected: MirrorHost["connected"] = (stream) => {
      entry.stopWatch?.()
      return mirror.connected(stream)
    }
    links.connect(home, hostLinkChannel, connected, failed)
  }

  private watchReach(entry: Entry): () => void {
    const { time } = this.ports.links
    const { mirror } = entry
    const stop = time.after(unreachable.pauseMs, () => {
      const { version } = mirror
      mirror.router.gate.setBehind(true)
      time.after(unreachable.endMs, () => mirror.version === version && mirror.close("the home is out of reach"))
    })
    return () => {
      entry.stopWatch = undefined
      stop()
    }
  }
}
