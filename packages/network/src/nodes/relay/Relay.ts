/**
 * The port that gives a client's connection to another node of the cluster: its bytes pass both ways, and the protocol is spoken there, as
 * if the client had come to that node. Many connections share one link, `relay/1`; a slow one holds up nobody else.
 *
 * `Relay.layer` asks for `NodeTransport`; a node alone has neither.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { repeatOnTicks } from "@effectmq/runtime/clock/Ticks"
import { Meters } from "@effectmq/metrics/Meters"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import type { Scope } from "effect/Scope"
import {
  type AnyTransportKind,
  anyTransportKindOf,
  type Connection,
  type ConnectionHandler
} from "../../connections/Connection.js"
import { ConnectionLimits } from "../../ConnectionLimits.js"
import { type ConnectionOptions, withConnectionDefaults } from "../../connections/ConnectionOptions.js"
import { relayChannel, type RelayOpening } from "./core/RelayFrame.js"
import { ConnectionHome, scanIntervalMs } from "../../connections/ConnectionHome.js"
import { listenedTime } from "../../connections/listenedTime.js"
import { type PassedEvents, RelayCaller } from "./RelayCaller.js"
import { HostedConnection, type RelayAcceptor, RelayHost } from "./RelayHost.js"
import { StreamConnection } from "../../connections/StreamConnection.js"
import { eventLoopFlush, socketFlush, type TickFlush } from "../../pacing/TickFlush.js"
import { type NodeTarget, NodeTransport } from "../NodeTransport.js"

export interface RelayOffer extends PassedEvents {
  /** Of those that `accept` names. */
  readonly protocol: string
  /** For whoever accepts it there: what is known of the client already. Becomes JSON. */
  readonly word: unknown
  /** What has come from the client and is to be read there. */
  readonly first: ReadonlyArray<Buffer>
}

/** `word` is as the other node gave it. */
export type RelayedAcceptor = (connection: Connection, word: unknown) => ConnectionHandler

export interface RelayService {
  /**
   * Takes connections from other nodes until the scope closes, where each is told to end (`onShutdown`). `options` as of a listener.
   */
  accept(protocol: string, acceptor: RelayedAcceptor, options?: Partial<ConnectionOptions>): Effect.Effect<void, never, Scope>
  /**
   * Gives a connection to another node. The handler that is returned takes the place of the protocol's own: see `Connection.handTo`.
   * Where the node is not reached, or is lost, the connection is ended, unless the offer has `retry`.
   */
  pass(connection: Connection, to: NodeTarget, offer: RelayOffer): ConnectionHandler
  /** Ends the connections that were given to any other node: their clients need not wait until the link times out. */
  retain(isKept: (nodeId: number) => boolean): void
  /** Returns the way back to the node that has passed the connection here. It is undefined if there is no such node, or it takes nothing back. */
  wayBack(connection: Connection): WayBack | undefined
}

export interface WayBack {
  /** Stops the client's input. Calls back once the handler has got all that was on its way, unless the connection ends first. */
  recall(onRecalled: () => void): void
  /** After that callback, ends the connection here but not for its client. See `takeBack` of `RelayOffer`. */
  handBack(word: unknown, unread: ReadonlyArray<Buffer>, placed: (() => void) | undefined): void
}

export class Relay extends Context.Service<Relay, RelayService>()("@effectmq/network/nodes/relay/Relay") {}

/** Relayed connections share the turns of the process's sockets, so that large messages slow down their publishers on either. */
const RelayFlush = Context.Reference("@effectmq/network/RelayFlush", {
  defaultValue: (): TickFlush => socketFlush
})

/** The largest packet of any protocol has room. */
const relayedOptions: Partial<ConnectionOptions> = { outputBytesMax: 320 * 1024 * 1024 }

const nowMs = (): number => Math.floor(performance.now())

/** One for each transport that clients come by. */
class ProtocolHomes {
  private readonly homesByTransport = new Map<AnyTransportKind, ConnectionHome>()
  word: unknown
  constructor(private readonly make: (kind: AnyTransportKind) => ConnectionHome) {}

  of(kind: AnyTransportKind): ConnectionHome {
    let home = this.homesByTransport.get(kind)
    if (home === undefined) {
      home = this.make(kind)
      this.homesByTransport.set(kind, home)
    }
    return home
  }

  all(): ReadonlyArray<ConnectionHome> {
    return [...this.homesByTransport.values()]
  }
}

export const make = Effect.gen(function* () {
  const transport = yield* NodeTransport
  const meters = yield* Meters
  const limits = Option.getOrUndefined(yield* Effect.serviceOption(ConnectionLimits))
  const run = Effect.runForkWith(yield* Effect.context<never>())
  const flush = yield* RelayFlush
  const callersByNode = new Map<number, RelayCaller>()
  const hosts = new Set<RelayHost>()
  const homesByProtocol = new Map<string, ProtocolHomes>()
  const count = (all: Iterable<{ readonly size: number }>) => [...all].reduce((sum, { size }) => sum + size, 0)
  meters.gauge("effectmq_relay_passed", "Client connections relayed to other nodes", () => count(callersByNode.values()))
  meters.gauge("effectmq_relay_taken", "Client connections relayed to this node", () => count(hosts))

  const take: RelayAcceptor = (opening, carrier, end) => {
    const homes = homesByProtocol.get(opening.protocol)
    if (homes === undefined) return undefined
    const home = homes.of(anyTransportKindOf(opening.transport, opening.isQuic))
    if (home.shuttingDown) return undefined
    homes.word = opening.word
    return home.accept(carrier, end, opening, opening.peerCertificate)
  }
  yield* transport.accept(relayChannel, (link) => {
    const host = new RelayHost(link, take, (task) => flush.later(task))
    hosts.add(host)
    return {
      onFrame: (frame) => host.onFrame(frame),
      onDrain: () => host.onDrain(),
      onClose: () => {
        hosts.delete(host)
        host.onClose()
      }
    }
  })
  yield* Effect.addFinalizer(() =>
    Effect.sync(() => {
      for (const { link } of callersByNode.values()) link.close("the node stops")
    })
  )
  const listenedMs = listenedTime(nowMs)
  yield* repeatOnTicks(scanIntervalMs, () => {
    const now = listenedMs()
    for (const homes of homesByProtocol.values()) for (const home of homes.all()) home.scan(now)
  })

  const service: RelayService = {
    accept: (protocol, acceptor, options = {}) => {
      const given = withConnectionDefaults({ ...relayedOptions, ...options })
      const homes: ProtocolHomes = new ProtocolHomes(
        (kind) =>
          new ConnectionHome(
            kind,
            given,
            flush,
            (connection) => acceptor(connection, homes.word),
            meters,
            (error, { remoteAddress }) => {
              const line = Effect.logError("a protocol handler threw; closing its connection", error)
              run(Effect.annotateLogs(line, { address: remoteAddress }))
            },
            limits
          )
      )
      return Effect.acquireRelease(
        Effect.sync(() => {
          if (homesByProtocol.has(protocol)) throw new Error(`relayed connections of ${protocol} are taken already`)
          homesByProtocol.set(protocol, homes)
        }),
        () =>
          Effect.forEach(homes.all(), (home) => drained(home, given.drainTimeoutMs), { concurrency: "unbounded" }).pipe(
            Effect.andThen(Effect.sync(() => homesByProtocol.delete(protocol)))
          )
      )
    },
    wayBack: (connection) => {
      const hosted = connection instanceof StreamConnection ? connection.socket : undefined
      return hosted instanceof HostedConnection && hosted.takesBack ? hosted : undefined
    },
    retain: (isKept) => {
      for (const [nodeId, { link }] of callersByNode) if (!isKept(nodeId)) link.close("the other node is fenced")
    },
    pass: (connection, to, { first, protocol, word, ...events }) => {
      let caller = callersByNode.get(to.nodeId)
      if (caller === undefined || caller.link.isEnded || caller.link.target.address !== to.address) {
        caller = new RelayCaller(transport, to, run)
        callersByNode.set(to.nodeId, caller)
      }
      const { localAddress, localPort, peerCertificate, remoteAddress, remotePort, transport: kind } = connection
      const opening: RelayOpening = {
        protocol,
        transport: kind,
        ...(connection.isQuic === true && { isQuic: true }),
        remoteAddress,
        remotePort,
        localPort,
        localAddress,
        peerCertificate,
        ...(events.takeBack !== undefined && { takesBack: true }),
        word
      }
      return caller.pass(connection, opening, first, events)
    }
  }
  return service
})

const drained = (home: ConnectionHome, timeoutMs: number): Effect.Effect<void> =>
  awaitCallback<void>((resume) => {
    home.beginShutdown()
    home.whenEmptyOrAfter(timeoutMs, () => {
      home.destroyAll()
      home.whenEmptyOrAfter(undefined, () => resume(Effect.void))
    })
  })

export const layer: Layer.Layer<Relay, never, NodeTransport | Meters> = Layer.effect(Relay, make)

/** For simulated nodes, which share a process. A common flush would stay scheduled for ever if one of them stopped before it ran. */
export const layerSimulated: Layer.Layer<Relay, never, NodeTransport | Meters> = Layer.effect(
  Relay,
  Effect.suspend(() => Effect.provideService(make, RelayFlush, eventLoopFlush()))
)
