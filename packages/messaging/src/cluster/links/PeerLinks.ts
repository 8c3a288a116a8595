/**
 * Connects a shard group to all other groups that are online, and keeps its view of them in step with the metadata.
 */
import { type Ownership, untilConfirmed } from "@effectmq/cluster/ownership/Ownership"
import { generalGroupsOf, groupOf, haveGroupsChanged, mayHaveGoneOffline } from "@effectmq/metadata/core/placement/Groups"
import { isFinalized } from "@effectmq/metadata/core/cluster/compatibility"
import type { Image } from "@effectmq/metadata/core/image/Image"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type { Meters } from "@effectmq/metrics/Meters"
import { streamed } from "@effectmq/network/nodes/NodeStream"
import type { NodeLink, NodeLinkHandler, NodeTransportService } from "@effectmq/network/nodes/NodeTransport"
import { filtersChannel } from "@effectmq/schemas/rpc/FilterMessages"
import { brokerStreamChannel } from "@effectmq/schemas/rpc/PeerMessages"
import { retainedChannel } from "@effectmq/schemas/rpc/RetainedMessages"
import { MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import { groupIdOf, groupPeersOf, type Peer } from "../BrokerNodes.js"
import { keepLinks, type WantedLink } from "./keepLinks.js"
import type { Time } from "@effectmq/runtime/clock/Time"
import { ClusterRetained } from "../retained/ClusterRetained.js"
import { retainedLayoutOf } from "../retained/RetainedLayout.js"
import { InboundLink } from "./InboundLink.js"
import type { KnownGroup } from "../KnownGroup.js"
import { OutboundLink } from "./OutboundLink.js"
import type { ForwardingLimits } from "../../limits/BufferLimits.js"
import type { PeerGroup } from "../PeerGroup.js"
import { PeerGroups } from "../PeerGroups.js"
import type { PeerGroupsParts } from "../PeerGroupsParts.js"
import { encodeMessage } from "./PeerMessages.js"
import type { Router } from "../routes/Router.js"

export interface PeerLinksParts {
  readonly transport: NodeTransportService
  readonly metadata: MetadataService
  readonly ownership: Ownership
  readonly meters: typeof Meters.Service
  readonly router: Router
  readonly carried?: PeerGroupsParts["carried"]
  readonly time: Time
  readonly random: () => number
  readonly limits: () => ForwardingLimits
  /** The tenants that have retained messages in this group's store. */
  readonly retainedTenants: ReadonlyArray<string>
  readonly open: (tenant: string) => void
}

/** A caller that this group does not know, or considers offline, calls again. */
const refused = (link: NodeLink): NodeLinkHandler => {
  link.send(encodeMessage({ is: "fenced" }))
  link.close("the cluster goes on without the other group")
  return { onFrame: () => {}, onClose: () => {} }
}

/** A group with fewer than three replicas goes offline with any one of them. */
const failingTogether = (own: ReadonlyArray<number>, other: ReadonlyArray<number>): NonNullable<KnownGroup["failsTogether"]> => {
  const shared = own.filter((nodeId) => other.includes(nodeId)).length
  if (own.length >= 3 || other.length >= 3 || shared === 0) return "never"
  return shared === own.length ? "always" : "sometimes"
}

/** An offline group can return only if one of its fenced replicas does, which changes the time of that node's fence. */
const outageOf = ({ nodesById }: Image, replicas: ReadonlyArray<number>): string =>
  replicas.map((nodeId) => `${nodeId}@${nodesById.get(String(nodeId))?.fencedAtMs ?? ""}`).join(" ")

/** The earliest fence of a replica of an offline group, or 0 if that is not known. undefined if no such group holds retained messages. */
const outageSinceMsOf = (image: Image): number | undefined => {
  const offline = groupPeersOf(image, generalGroupsOf(image)).filter(({ isLost }) => isLost)
  const fences = offline.flatMap((peer) => {
    const replicas = groupOf(image, groupIdOf(peer))?.replicas ?? []
    const fencedAtMs = replicas.flatMap((nodeId) => image.nodesById.get(String(nodeId))?.fencedAtMs ?? [])
    return fencedAtMs.length === 0 ? [0] : fencedAtMs
  })
  return fences.length === 0 ? undefined : Math.min(...fences)
}

/** No tenant is opened before `connect` has run. */
export const make = (
  parts: PeerLinksParts
): Effect.Effect<
  { readonly peers: PeerGroups; readonly connect: Effect.Effect<void, never, Scope>; logDrops(): void },
  never,
  Scope
> =>
  Effect.gen(function* () {
    const { transport, metadata, meters, router, time, random } = parts
    const groupId = groupIdOf(transport)
    const runFork = Effect.runForkWith(yield* Effect.context<never>())
    const warn: PeerGroupsParts["warn"] = (message, fields) =>
      void runFork(Effect.annotateLogs(Effect.logWarning(message), fields))
    const peers = new PeerGroups({
      budget: yield* MemoryBudget,
      groupId,
      start: Math.floor(random() * 2 ** 52).toString(36),
      router,
      time,
      open: parts.open,
      carried: parts.carried,
      limits: parts.limits,
      ownership: parts.ownership,
      fault: () => metadata.fault(),
      warn
    })
    const retained = new ClusterRetained(peers, time, parts.retainedTenants, warn, untilConfirmed(parts.ownership, time))
    peers.retained = retained
    register(meters, peers)
    let loggedCount = 0
    let loggedLostCount = 0
    const logDrops = () => {
      const lostCount = peers.counters.lost - loggedLostCount
      loggedLostCount += lostCount
      if (lostCount > 0)
        warn("the retention of the MQTT log has deleted messages that waited for another shard group", { count: lostCount })
      const count = peers.counters.abandoned - loggedCount
      loggedCount += count
      if (count > 0)
        warn("messages for other shard groups may be lost, because a group ended before it confirmed them", { count })
    }
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        for (const { retainedWriteCount, space } of peers.tenants())
          peers.counters.abandoned += retainedWriteCount + space.streams.forwardingCount
        peers.counters.abandoned += peers.gate.heldCount
        retained.stop()
        peers.stop()
        logDrops()
      })
    )

    const accept = (link: NodeLink, hold: () => () => void) => {
      const group = peers.group(link.peerNodeId)
      if (group === undefined || group.isOffline) return refused(link)
      group.host?.close("the other group has a newer link")
      const host = new InboundLink(link, group, peers, hold)
      group.host = host
      return host
    }
    const linksTo = (peer: Peer): ReadonlyArray<WantedLink> => {
      const otherId = groupIdOf(peer)
      const publish = (link: NodeLink) => new OutboundLink(link, peers.group(otherId) as PeerGroup, peers)
      const open = (link: NodeLink) => (peers.group(otherId) === undefined ? refused(link) : publish(link))
      const messages = { channel: brokerStreamChannel, open: streamed(open) }
      const owned = { channel: retainedChannel, open: streamed((link) => retained.called(otherId, link)) }
      const filters = { channel: filtersChannel, open: streamed((link) => peers.owners.called(otherId, link)) }
      const target = { nodeId: otherId, address: peer.address }
      const links = [messages, ...(retained.calls(otherId) ? [owned] : []), ...(peers.owners.calls(otherId) ? [filters] : [])]
      return links.map((link) => ({ ...link, ...target }))
    }
    const connect = Effect.gen(function* () {
      const want = yield* keepLinks(transport)
      const follow = (wasOffline = false) => {
        const image = metadata.image()
        const own = groupOf(image, groupId)
        const all = groupPeersOf(image)
        const others = all.filter((peer) => groupIdOf(peer) !== groupId)
        const known = others.map((peer): KnownGroup => {
          const { isDedicated = false, owner, replicas = [] } = groupOf(image, groupIdOf(peer)) ?? {}
          return {
            groupId: groupIdOf(peer),
            isOffline: peer.isLost,
            outage: peer.isLost ? outageOf(image, replicas) : undefined,
            isDedicated,
            isNear: owner === own?.owner,
            failsTogether: failingTogether(own?.replicas ?? [], replicas)
          }
        })
        const isOffline = all.some((peer) => peer.isLost && groupIdOf(peer) === groupId)
        retained.followOutage(outageSinceMsOf(image))
        retained.follow(retainedLayoutOf(image, groupId), wasOffline)
        const groups = [{ groupId, isDedicated: own?.isDedicated === true, isOffline }, ...known]
        if (wasOffline) peers.owners.follow([])
        peers.owners.follow(isFinalized(image) && !isOffline ? groups : [])
        if (wasOffline) peers.follow(known, true)
        peers.follow(known, isOffline)
        want(others.filter(({ isLost }) => !isLost).flatMap(linksTo))
      }
      const stop = metadata.onChange((delta) => {
        if (haveGroupsChanged(delta.before, delta.after)) follow(mayHaveGoneOffline(delta, groupId))
        else if (isFinalized(delta.before) !== isFinalized(delta.after)) follow()
      })
      yield* Effect.addFinalizer(() => Effect.sync(stop))
      follow()
      router.join(peers)
      yield* transport.accept(
        brokerStreamChannel,
        streamed((stream) => accept(stream, () => stream.hold()))
      )
      yield* transport.accept(
        retainedChannel,
        streamed((stream) => retained.accept(stream))
      )
      yield* transport.accept(
        filtersChannel,
        streamed((stream) => peers.owners.accept(stream.peerNodeId, stream))
      )
    })
    return { peers, connect, logDrops }
  })

const register = (meters: typeof Meters.Service, peers: PeerGroups): void => {
  const { counters } = peers
  const counter = (name: string, help: string, read: () => number) =>
    meters.observableCounter(`effectmq_peers_${name}_total`, help, read)
  counter("messages_sent", "Messages forwarded to other nodes", () => counters.sent)
  counter("messages_received", "Messages received from other nodes", () => counters.received)
  counter(
    "messages_dropped",
    "Messages not forwarded: QoS 0 to a congested or lost node, or too large",
    () => counters.dropped + counters.abandoned
  )
  counter("messages_lost", "Messages deleted by retention before another node received them", () => counters.lost)
  meters.gauge("effectmq_peers_waiting_bytes", "Bytes waiting to be forwarded to other nodes", () => peers.waitingBytes)
  meters.gauge("effectmq_peers_held_messages", "Publishes held until this node reaches its cluster", () => peers.gate.heldCount)
}
