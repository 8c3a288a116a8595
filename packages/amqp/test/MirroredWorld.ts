/**
 * A home with mirrors, whose links a test can break. All queues are in one shard group that never moves.
 */
import { emptyImage, type Image } from "@effectmq/metadata/core/image/Image"
import type { NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import { QueueLink } from "@effectmq/queues/links/client/QueueLink"
import { QueueServer } from "@effectmq/queues/links/server/QueueServer"
import { Turns } from "@effectmq/queues/scheduling/Turns"
import { WritePressure } from "@effectmq/queues/scheduling/WritePressure"
import { systemTime } from "@effectmq/runtime/clock/Time"
import { endpointOfNode } from "@effectmq/schemas/rpc/GroupLink"
import type { TopologyVersion } from "@effectmq/schemas/rpc/HostLink"
import { finishAtOnce } from "@effectmq/runtime/scheduler/inSteps"
import { version } from "@effectmq/schemas/Version"
import * as Effect from "effect/Effect"
import { onTestFinished, vi } from "vitest"
import { emptyTable } from "../src/codec/FieldTable.js"
import * as Definitions from "../src/Definitions.js"
import type { Definition } from "../src/topology/Definition.js"
import type { HostedQueue } from "../src/topology/Topology.js"
import type { VirtualHost } from "../src/hosts/VirtualHost.js"
import type { Done, HostPorts } from "../src/hosts/HostPorts.js"
import type { GroupQueues } from "../src/cluster/GroupQueues.js"
import { type HeldMirror, objectsOf } from "../src/cluster/Holdings.js"
import { HomeHost } from "../src/cluster/HomeHost.js"
import { MirrorHost } from "../src/cluster/MirrorHost.js"
import { MirrorSession } from "../src/cluster/MirrorSession.js"
import type { PlacingPorts } from "../src/cluster/PlacingHost.js"
import * as Queues from "../src/Queues.js"
import { VirtualHosts } from "../src/hosts/VirtualHosts.js"
import { linkTo } from "./linkTo.js"
import { QueueWorld } from "./QueueWorld.js"

export const outcomeOf = <A>(begin: (done: Done<A>) => void) =>
  new Promise<A>((resolve, reject) => begin((error, value) => (error === undefined ? resolve(value as A) : reject(error))))

export const declareQueue = (host: VirtualHost, name: string, owner?: object) =>
  outcomeOf<HostedQueue>((done) =>
    host.declareQueue({ name, durable: false, autoDelete: false, arguments: emptyTable }, owner, owner ?? {}, done)
  )

export const exchangeOf = (name: string, type = "direct", durable = false) => ({
  name,
  type,
  durable,
  autoDelete: false,
  internal: false,
  arguments: emptyTable
})

export const declareExchange = (host: VirtualHost, name: string, type?: string) =>
  outcomeOf<void>((done) => host.declareExchange(exchangeOf(name, type), done))

/** Resolves when the last binding is confirmed. The keys are `k0`, `k1` and so on. */
export const bind = (host: VirtualHost, source: string, destination: string, count = 1) =>
  outcomeOf<void>((done) => {
    for (let at = 0; at < count; at++) {
      const binding = { source, destination, destinationKind: "queue", routingKey: `k${at}`, arguments: emptyTable } as const
      host.bind(binding, at === count - 1 ? done : () => {})
    }
  })

/** The cluster has two shard groups, so the home chooses one for each new queue. The locator always picks the home. */
export const start = async () => {
  const { time } = new QueueWorld()
  const groupsById = new Map([1, 2].map((groupId) => [String(groupId), { groupId, revision: 1, replicas: [1], isOpen: true }]))
  const nodesById = new Map([1, 2, 3, 4].map((nodeId) => [String(nodeId), { nodeId, version, isStoreless: true }]))
  const image = { ...emptyImage, groupsById, nodesById } as unknown as Image
  const metadata = { image: () => image }
  const run = (effect: Effect.Effect<void>) => void Effect.runFork(effect)
  const locator = vi.fn(() => "home")
  const placing = { metadata, run, locator } as unknown as PlacingPorts
  const queues = await Effect.runPromise(Effect.provide(Queues.Queues, Queues.layerMemory))
  const server = new QueueServer({
    time,
    open: (tenant, declaration, host, done) => done(Effect.runSync(queues.open(tenant, declaration, host))),
    prepare: (_, __, done) => done(true),
    remove: (_, done) => done()
  })
  const link = new QueueLink({
    turns: new Turns(systemTime),
    pressure: new WritePressure(),
    hello: { name: 1, epoch: 1 },
    connect: (accept) => {
      const served: NodeLinkHandler = server.accept(linkTo(1, () => user))
      const user: NodeLinkHandler = accept(linkTo(1, () => served))
    }
  })
  onTestFinished(() => link.stop())
  const group = {
    groupId: 1,
    epoch: 1,
    metadata,
    server,
    time,
    link: () => link,
    streamFacts: () => ({})
  } as unknown as GroupQueues
  const shared = { bindingCount: 0 }
  let homePorts: HostPorts | undefined
  const definitions = await Effect.runPromise(Effect.provide(Definitions.Definitions, Definitions.layerMemory()))
  const hosts = new VirtualHosts({
    definitions: {
      ...definitions,
      isSource: (tenant, exchange) =>
        definitions.of(tenant)?.some((one) => one.kind === "binding" && one.binding.source === exchange) === true
    },
    queues,
    defaultTenant: "default",
    run,
    random: () => 0,
    topics: () =>
      Effect.succeed({
        share: () => 0,
        delay: () => {},
        follow: (_host: unknown, _binding: unknown, change: number) => {
          shared.bindingCount += change
        }
      }),
    makeHost: (name, ports, tenant) => {
      homePorts = ports
      return new HomeHost(name, ports, tenant, placing, group)
    }
  })
  let home = (await Effect.runPromise(hosts.open("default"))) as HomeHost
  const endpoints = new Map<MirrorHost, number>()
  const listeners = new Map<MirrorHost, (mirror: MirrorHost) => void>()
  /** Resolves when the mirror is current, or has ended. */
  const reconnect = (mirror: MirrorHost) =>
    new Promise<MirrorHost>((resolve) => {
      listeners.set(mirror, resolve)
      const session: MirrorSession = new MirrorSession(
        linkTo(endpoints.get(mirror) as number, () => wire),
        { time, open: (_, done) => done(home), isHome: () => true, reply: () => {} }
      )
      const wire: ReturnType<MirrorHost["connected"]> = mirror.connected(linkTo(1, () => session.wire))
    })
  const connect = () => {
    const settle = () => listeners.get(mirror)?.(mirror)
    const mirror: MirrorHost = new MirrorHost("/", homePorts as HostPorts, "default", {
      links: group,
      pressure: new WritePressure(),
      isLimited: () => true,
      ready: settle,
      disconnected: () => {},
      ended: settle,
      reply: () => {}
    })
    endpoints.set(mirror, endpointOfNode(endpoints.size + 1))
    return reconnect(mirror)
  }
  /** Replaces the home with one that has heard from these mirrors. */
  const moveHome = async (...asked: ReadonlyArray<MirrorHost>) => {
    home.closeMirrors()
    hosts.forget("default")
    home = (await Effect.runPromise(hosts.open("default"))) as HomeHost
    const held = asked.map(
      (mirror): HeldMirror => ({
        is: "mirror",
        tenant: "default",
        mirrorId: mirror.mirrorId,
        version: mirror.version as TopologyVersion,
        endpoint: endpoints.get(mirror) as number,
        objects: [...objectsOf(mirror, 1)].filter((object) => object !== undefined)
      })
    )
    home.isRestoring = true
    finishAtOnce(home.adopt(held))
    home.restored()
    return home
  }
  /** Stores definitions as another node would, in one change. */
  const store = async (...stored: ReadonlyArray<Definition>) => {
    const changes = stored.map((definition) => ({ change: "put", definition }) as const)
    const stop = definitions.onChange((...change) => hosts.changed(...change))
    await Effect.runPromise(definitions.submit("default", changes))
    stop()
  }
  return { connect, reconnect, moveHome, nodesById, home, store, locator, shared, time }
}
