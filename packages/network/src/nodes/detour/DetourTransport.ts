/**
 * A `NodeTransport` over another one, which keeps two nodes connected while the path between them is cut: their links then pass through a third node.
 * Raft, replication and all protocols use it without knowing.
 *
 * A search for a detour starts when a connection attempt fails or is slow, when a probe fails, or when a link has been silent for longer than its
 * signs of life allow.
 */
import { Meters } from "@effectmq/metrics/Meters"
import { detourChannel } from "@effectmq/schemas/rpc/Detour"
import { echoChannel } from "@effectmq/schemas/rpc/Echo"
import { Ticker } from "@effectmq/runtime/clock/Ticks"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Layer from "effect/Layer"
import type { Scope } from "effect/Scope"
import { clusterMeters } from "../ClusterMeters.js"
import { DetourLinks, onClosed } from "./DetourLinks.js"
import { DetourRoutes } from "./DetourRoutes.js"
import { acceptEcho } from "./echo.js"
import type { RunFork } from "../DialedLink.js"
import {
  type NodeLink,
  type NodeLinkAcceptor,
  type NodeTarget,
  NodeTransport,
  type NodeTransportService,
  NodeUnreachable
} from "../NodeTransport.js"

export interface DetourTransportOptions {
  /** The address of a node of this cluster. Links are forwarded to no other address. */
  readonly addressOf: (nodeId: number) => string | undefined
  /** The nodes that may be asked to forward links. */
  readonly candidates: () => ReadonlyArray<NodeTarget>
  /** Whether all nodes accept `echoChannel`. */
  readonly mayEcho: () => boolean
  /** How often links are checked; all other times are multiples of it. Default 500 ms. */
  readonly tickMs?: number | undefined
}

/** Signs of life come every three ticks. Silence is counted in ticks, so that a pause of this process is not taken for silence of others. */
const silentTicksMax = 4

interface Watched {
  readonly channel: string
  heardCount: number | undefined
  silentTicks: number
}

export const make = (
  base: NodeTransportService,
  { addressOf, candidates, mayEcho, tickMs = 500 }: DetourTransportOptions
): Effect.Effect<NodeTransportService, never, Meters | Scope> =>
  Effect.gen(function* () {
    const run: RunFork = yield* FiberSet.makeRuntime<never>()
    const watchedByLink = new Map<NodeLink, Watched>()
    const watched =
      (channel: string, acceptor: NodeLinkAcceptor): NodeLinkAcceptor =>
      (link) => {
        if (link.heardCount === undefined) return acceptor(link)
        watchedByLink.set(link, { channel, heardCount: link.heardCount, silentTicks: 0 })
        return onClosed(acceptor(link), () => watchedByLink.delete(link))
      }
    const direct: Pick<NodeTransportService, "connect" | "nodeId"> = {
      nodeId: base.nodeId,
      connect: (target, channel, acceptor) => base.connect(target, channel, watched(channel, acceptor))
    }

    const checkSilent = (): void => {
      for (const [link, { silentTicks }] of watchedByLink) {
        if (silentTicks < silentTicksMax) continue
        const nodeId = link.peerNodeId
        const address = addressOf(nodeId)
        if (routes.viaOf(nodeId) !== undefined) link.close("the direct path to the other node is cut")
        else if (address !== undefined) routes.suspect({ nodeId, address })
      }
    }
    /** A link that is not silent would stall with its first large frame. The peer's own probes must still decide its route. */
    const onFound = (nodeId: number): void => {
      for (const [link, { channel }] of watchedByLink) {
        if (link.peerNodeId === nodeId && channel !== echoChannel) link.close("the direct path to the other node is cut")
      }
    }
    const tick = (): void => {
      for (const [{ heardCount }, one] of watchedByLink) {
        one.silentTicks = heardCount === one.heardCount ? one.silentTicks + 1 : 0
        one.heardCount = heardCount
      }
      checkSilent()
    }
    const links = new DetourLinks(direct, addressOf, run)
    const routes: DetourRoutes = new DetourRoutes({ direct, links, candidates, mayEcho, tickMs, run, onFound })
    yield* Effect.acquireRelease(
      Effect.sync(() => new Ticker(tickMs, tick)),
      (ticker) => Effect.sync(() => ticker.stop())
    )
    yield* base.accept(detourChannel, watched(detourChannel, links.accept))
    yield* base.accept(echoChannel, watched(echoChannel, acceptEcho))
    links.acceptors.set(echoChannel, acceptEcho)
    clusterMeters(yield* Meters).gauge(
      "effectmq_detours",
      "Nodes that are reached only through a third node",
      () => routes.all().length
    )

    const connectDirectly: NodeTransportService["connect"] = (target, channel, acceptor) => {
      let made: NodeLink | undefined
      const suspect = Effect.sync(() => routes.suspect(target))
      const attempt = Effect.tapError(
        direct.connect(target, channel, (link) => acceptor((made = link))),
        () => suspect
      )
      const detour = Effect.sleep(tickMs).pipe(Effect.andThen(suspect), Effect.andThen(routes.whenFound(target.nodeId)))
      return Effect.flatMap(Effect.raceFirst(attempt, detour), () =>
        made === undefined ? connect(target, channel, acceptor) : Effect.succeed(made)
      )
    }

    const connect: NodeTransportService["connect"] = (target, channel, acceptor) =>
      Effect.suspend(() => {
        const via = routes.viaOf(target.nodeId)
        if (via === undefined) return connectDirectly(target, channel, acceptor)
        return Effect.mapError(links.connect(via, target.nodeId, channel, acceptor), ({ isReached, message }) => {
          if (!isReached) routes.failed(target.nodeId, via)
          return new NodeUnreachable({ target, message, lacksChannel: isReached })
        })
      })

    return {
      nodeId: base.nodeId,
      host: base.host,
      port: base.port,
      connect,
      accept: (channel, acceptor) =>
        Effect.gen(function* () {
          yield* base.accept(channel, watched(channel, acceptor))
          links.acceptors.set(channel, acceptor)
          yield* Effect.addFinalizer(() =>
            Effect.sync(() => {
              links.acceptors.delete(channel)
              links.closeAccepted(channel, "the node stops")
            })
          )
        }),
      detours: () => routes.all(),
      silentNodes: () =>
        [...watchedByLink].flatMap(([{ peerNodeId }, { silentTicks }]) => (silentTicks < silentTicksMax ? [] : [peerNodeId])),
      probe: (target, waitMs) =>
        Effect.suspend(() => routes.probe(target, routes.viaOf(target.nodeId))).pipe(
          Effect.timeout(waitMs),
          Effect.tapError(() => Effect.sync(() => routes.suspect(target))),
          Effect.isSuccess
        )
    }
  })

export const layer = (options: DetourTransportOptions): Layer.Layer<NodeTransport, never, NodeTransport | Meters> =>
  Layer.effect(
    NodeTransport,
    Effect.flatMap(NodeTransport, (base) => make(base, options))
  )
