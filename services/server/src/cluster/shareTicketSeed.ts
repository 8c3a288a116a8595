/**
 * Makes the brokers of a cluster agree on the seed of their TLS ticket keys, so that a client resumes its session on any of them.
 *
 * Each broker with a TLS listener exchanges its seed with the live broker of the lowest id, and both keep the preferred one. Until they
 * agree, a client that changes nodes only makes a full handshake.
 */
import { Metadata } from "@effectmq/metadata/Metadata"
import * as NodeRpcBrief from "@effectmq/network/nodes/rpc/NodeRpcBrief"
import type { NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import { TicketSeeds } from "@effectmq/network/listeners/tls/TicketSeeds"
import { listenerProtocols } from "@effectmq/schemas/config/ListenerKeys"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { TicketRpcs, ticketChannel } from "@effectmq/schemas/rpc/TicketRpcs"
import { repeatOnTicks } from "@effectmq/runtime/clock/Ticks"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"

const exchangeMs = 5_000

const exchangeRegularly = (ownNodeId: number) =>
  Effect.gen(function* () {
    const [seeds, metadata] = [yield* TicketSeeds, yield* Metadata]
    const peers = yield* NodeRpcBrief.peers(TicketRpcs, ticketChannel, { callTimeoutMs: exchangeMs })
    const exchange = (): void => {
      const [target] = [...metadata.image().nodesById.values()]
        .filter(({ fencedAtMs, nodeId, roles }) => nodeId < ownNodeId && fencedAtMs === undefined && roles.includes("broker"))
        .flatMap(({ nodeId, rpcAddress: address }) => (address !== undefined ? [{ nodeId, address }] : []))
        .sort((left, right) => left.nodeId - right.nodeId)
      peers.retain(target === undefined ? [] : [target.nodeId])
      if (target === undefined) return
      peers.at(target)("ExchangeTicketSeed", seeds.current(), (_failure, seed) => void (seed && seeds.offer(seed)))
    }
    // A node that has just started should have the seed before the clients return to it.
    const stop = metadata.onChange(({ after, before }) => {
      if (after.nodesById !== before.nodesById) exchange()
    })
    yield* Effect.addFinalizer(() => Effect.sync(stop))
    exchange()
    yield* repeatOnTicks(exchangeMs, exchange)
  })

export const shareTicketSeed = (settings: Settings): Layer.Layer<never, never, Metadata | NodeTransport> =>
  Layer.effectDiscard(
    Effect.gen(function* () {
      const seeds = yield* TicketSeeds
      yield* NodeRpcBrief.serve(TicketRpcs, ticketChannel, { ExchangeTicketSeed: (seed, _, answer) => answer(seeds.offer(seed)) })
      const hasTls = listenerProtocols.some((protocol) => settings[`${protocol}.tls.certFile`] !== undefined)
      if (hasTls) yield* exchangeRegularly(settings["node.id"])
    })
  )
