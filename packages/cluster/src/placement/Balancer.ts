/**
 * Measures this node's load and reports it to others. On request it collects the load of all brokers and spreads their connections. On the
 * metadata leader it also balances automatically, if that is turned on.
 */
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { canServe, groupsOf } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Meters } from "@effectmq/metrics/Meters"
import * as NodeRpc from "@effectmq/network/nodes/rpc/NodeRpc"
import * as NodeRpcPeers from "@effectmq/network/nodes/rpc/NodeRpcPeers"
import { NodeTransport, type NodeTransportService } from "@effectmq/network/nodes/NodeTransport"
import { type Live, liveOf, type Options } from "@effectmq/schemas/config/Live"
import type { NodeAddress } from "@effectmq/schemas/metadata/Node"
import { LoadRpcs, loadChannel, type NodeLoad } from "@effectmq/schemas/rpc/LoadRpcs"
import * as Effect from "effect/Effect"
import * as FiberHandle from "effect/FiberHandle"
import * as Layer from "effect/Layer"
import { AutomaticBalance } from "./core/AutomaticBalance.js"
import { type Connections, ConnectionSpread, planSpread } from "./core/ConnectionSpread.js"
import type { Traffic } from "./core/GroupWeights.js"
import { Layout } from "./core/Layout.js"
import { TrafficMeter } from "./core/TrafficMeter.js"
import { stateOf } from "./GroupControl.js"
import type { LoadBalancer, RedirectableClients } from "../ShardGroupsPort.js"

export interface BalanceOptions {
  /** The metadata leader balances by itself; false. */
  readonly isAutomatic?: boolean | undefined
  /** Between two samples of the load; a minute. */
  readonly intervalMs?: number | undefined
  /** How many clients one node may disconnect in a second; 100. With 0, connections are not spread. */
  readonly connectionsPerSecond?: number | undefined
}

const callTimeoutMs = 2_000
const roundMs = 2_000
/** The clients of a group that has moved need this long to reconnect. Until then, counts of connections mislead. */
const reconnectMs = 10_000

type Loads = ReadonlyMap<number, NodeLoad | undefined>

const isChanging = (image: Image): boolean =>
  groupsOf(image).some((group) => ["moving", "recovering"].includes(stateOf(image, group)))

/** undefined if a broker has not reported: its groups would seem idle. */
const trafficOf = (loads: Loads): Traffic | undefined => {
  const traffic = new Map<number, number>()
  for (const load of loads.values()) {
    if (load === undefined) return undefined
    for (const { bytesPerSecond, groupId } of load.groups) traffic.set(groupId, (traffic.get(groupId) ?? 0) + bytesPerSecond)
  }
  return traffic
}

const connectionsOf = (image: Image, loads: Loads): Connections => {
  const layout = new Layout(image)
  return new Map(
    [...loads].flatMap(([nodeId, load]) =>
      load?.clients === undefined || layout.isDraining(nodeId) ? [] : [[nodeId, load.clients.connections]]
    )
  )
}

export const makeBalancer = (nodeId: number, transport: NodeTransportService | undefined, given: Options<BalanceOptions> = {}) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const controller = yield* Controller
    const options: Live<BalanceOptions> = liveOf(given)
    const batchMax = () => ((options.current.connectionsPerSecond ?? 100) * roundMs) / 1000
    /** A meter outlives the ownership of its group, see `TrafficMeter`. */
    const metersByGroup = new Map<number, TrafficMeter>()
    let clients: RedirectableClients | undefined

    const ownTraffic = () =>
      Array.from(metersByGroup, ([groupId, meter]) => ({ groupId, bytesPerSecond: meter.bytesPerSecond(performance.now()) }))
    const ownHost = () => {
      const address = metadata.image().nodesById.get(String(nodeId))?.rpcAddress ?? "127.0.0.1:0"
      return address.slice(0, address.lastIndexOf(":")).replace(/^\[|\]$/g, "")
    }
    const local = {
      ReportLoad: (_: object) =>
        Effect.sync(
          (): NodeLoad => ({
            groups: ownTraffic(),
            clients: clients && { connections: clients.connections(), addresses: clients.addresses(ownHost()) }
          })
        ),
      RedirectClients: ({ addresses, count }: { readonly count: number; readonly addresses: ReadonlyArray<NodeAddress> }) =>
        Effect.sync(() => clients?.redirect(count, addresses) ?? 0)
    }
    if (transport !== undefined) {
      const handlers = yield* Layer.build(LoadRpcs.toLayer(local))
      yield* NodeRpc.serve(LoadRpcs, loadChannel).pipe(Effect.provide(handlers), Effect.provideService(NodeTransport, transport))
    }
    const meters = yield* Meters
    meters.gauges(
      "effectmq_shard_group_traffic_bytes_per_second",
      "Bytes appended to and read from the shard group through this node, averaged over about a minute",
      () => ownTraffic().map(({ bytesPerSecond, groupId }) => ({ labels: { group: String(groupId) }, value: bytesPerSecond }))
    )

    /** Calls to brokers. Their links end with the scope, so an idle cluster has none. */
    const connect = Effect.gen(function* () {
      const peers =
        transport &&
        (yield* Effect.provideService(NodeRpcPeers.peers(LoadRpcs, loadChannel, { callTimeoutMs }), NodeTransport, transport))
      const callsOf = (other: number) => {
        if (other === nodeId) return local
        const node = metadata.image().nodesById.get(String(other))
        if (node?.rpcAddress === undefined) return undefined
        return peers?.at({ nodeId: other, address: node.rpcAddress })
      }
      /** undefined if the node does not answer. */
      const answerOf = <A>(call: Effect.Effect<A, unknown> | undefined) =>
        call === undefined ? Effect.succeed(undefined) : Effect.orElseSucceed(call, () => undefined)
      const loads: Effect.Effect<Loads> = Effect.suspend(() => {
        const image = metadata.image()
        const brokers = Array.from(image.nodesById.values(), (node) => node.nodeId).filter((id) => canServe(image, id))
        const ask = (id: number) => Effect.map(answerOf(callsOf(id)?.ReportLoad({})), (load) => [id, load] as const)
        return Effect.map(Effect.forEach(brokers, ask, { concurrency: "unbounded" }), (answers) => new Map(answers))
      })
      const redirect = (from: number, count: number, addresses: ReadonlyArray<NodeAddress>) =>
        answerOf(callsOf(from)?.RedirectClients({ count, addresses }))
      return { loads, redirect }
    })
    const loadsNow = Effect.scoped(Effect.flatMap(connect, ({ loads }) => loads))

    const spreadConnections = Effect.gen(function* () {
      while (isChanging(metadata.image())) {
        while (isChanging(metadata.image())) yield* Effect.sleep(roundMs)
        yield* Effect.sleep(reconnectMs)
      }
      const brokers = yield* connect
      let spread: ConnectionSpread | undefined
      for (let disconnected = 0; batchMax() > 0; yield* Effect.sleep(roundMs)) {
        const loads = yield* brokers.loads
        const connections = connectionsOf(metadata.image(), loads)
        spread ??= new ConnectionSpread(connections)
        const round = spread.next(connections, batchMax())
        if (round === "even" && disconnected === 0) return
        if (round === "even" || round === "stalled") {
          const message =
            round === "even"
              ? "connections are spread over the brokers"
              : "connections remain uneven: clients have persistent sessions, or do not reconnect to the broker that needs them"
          return yield* Effect.annotateLogs(Effect.logInfo(message), { disconnected })
        }
        const counts = yield* Effect.forEach(
          round,
          // A broker that does not answer may have disconnected its clients all the same.
          ({ count, from, to }) =>
            Effect.map(brokers.redirect(from, count, loads.get(to)?.clients?.addresses ?? []), (done) => done ?? count),
          { concurrency: "unbounded" }
        )
        const count = counts.reduce((sum, one) => sum + one, 0)
        spread.disconnected(count)
        disconnected += count
      }
    }).pipe(Effect.scoped)
    const spreading = yield* FiberHandle.make<void>()
    const beginSpreading = Effect.asVoid(FiberHandle.run(spreading, Effect.interruptible(spreadConnections)))

    const automatic = new AutomaticBalance()
    const sample = Effect.gen(function* () {
      const leader = controller.leadership()
      const isCalm = (image: Image) =>
        !isChanging(image) && [...image.nodesById.values()].every(({ fencedAtMs }) => fencedAtMs === undefined)
      if (leader === undefined || !isCalm(metadata.image())) return automatic.interrupt()
      const loads = yield* loadsNow
      const [image, traffic] = [metadata.image(), trafficOf(loads)]
      if (traffic === undefined || !isCalm(image)) return automatic.interrupt()
      const groups = automatic.groupMoves(image, traffic)
      if (groups.length > 0) {
        yield* leader.submit({ _tag: "ChangeGroups", ...(yield* stamp), groups, locations: [] })
        const line = Effect.logInfo("moving a shard group to balance the traffic")
        yield* Effect.annotateLogs(line, { group: groups[0]?.groupId })
      } else if (batchMax() > 0 && automatic.spreadsConnections(connectionsOf(image, loads))) yield* beginSpreading
    }).pipe(Effect.catch(({ message }) => Effect.logWarning(`automatic balancing skips a move: ${message}`)))

    const runSampling = yield* FiberHandle.makeRuntime<never>()
    let samplingMs = 0
    const followOptions = ({ intervalMs = 60_000, isAutomatic = false }: BalanceOptions) => {
      const wantedMs = isAutomatic ? intervalMs : 0
      if (wantedMs === samplingMs) return
      samplingMs = wantedMs
      automatic.interrupt()
      runSampling(wantedMs === 0 ? Effect.void : Effect.interruptible(Effect.forever(Effect.delay(sample, wantedMs))))
    }
    followOptions(options.current)
    const stopFollowing = options.onChange(followOptions)
    yield* Effect.addFinalizer(() => Effect.sync(stopFollowing))

    const service: LoadBalancer = {
      measure: Effect.map(loadsNow, (loads) => ({
        traffic: trafficOf(loads),
        connections: batchMax() > 0 ? planSpread(connectionsOf(metadata.image(), loads)) : []
      })),
      spreadConnections: beginSpreading,
      registerClients: (registered) =>
        Effect.acquireRelease(
          Effect.sync(() => void (clients = registered)),
          () => Effect.sync(() => void (clients = undefined))
        )
    }
    const meterOf = (groupId: number): TrafficMeter => {
      const meter = metersByGroup.get(groupId) ?? new TrafficMeter()
      metersByGroup.set(groupId, meter)
      return meter
    }
    return { service, meterOf }
  })
