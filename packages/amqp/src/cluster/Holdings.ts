/**
 * How a new home learns the transient objects of its virtual hosts: before it opens any, it asks every live broker what its mirrors hold.
 */
import type { NodeLinkAcceptor, NodeTransportService } from "@effectmq/network/nodes/NodeTransport"
import type { Time } from "@effectmq/runtime/clock/Time"
import { Wire } from "@effectmq/queues/links/Wire"
import type { NodeState } from "@effectmq/schemas/metadata/Node"
import { endpointOfNode } from "@effectmq/schemas/rpc/GroupLink"
import { Holding, HoldingsRequest, holdingsChannel } from "@effectmq/schemas/rpc/HostLink"
import { runInSteps, visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import type { Binding } from "../exchanges/Binding.js"
import { type HostedQueue, isKept } from "../topology/Topology.js"
import { askNode, otherBrokers } from "./askNode.js"
import type { MirrorHost } from "./MirrorHost.js"
import type { QueueLinks } from "./QueueLinks.js"
import { lastingIdOf, toSent } from "./sentDefinitions.js"
import { proxyOf } from "./TopologyCopy.js"

export type HeldObject = Extract<Holding, { readonly is: "object" }>

export interface HeldMirror extends Extract<Holding, { readonly is: "mirror" }> {
  readonly endpoint: number
  readonly objects: Array<HeldObject>
}

type Answer = (request: HoldingsRequest) => Iterable<Holding | undefined>

/** Yields undefined for each object that it skips, so that its caller can pause. `home` is the group of the queues without a placement. */
export function* objectsOf({ numbersByOwner, topology }: MirrorHost, home: number): Generator<HeldObject | undefined> {
  const heldBinding = (binding: Binding, owner?: number): HeldObject | undefined => {
    const [source, destination] = [topology.exchange(binding.source), topology.destinationOf(binding)]
    const definition = toSent({ kind: "binding", binding })
    return (
      source && destination && { is: "object", definition, owner, sourceId: source.id, destinationId: lastingIdOf(destination) }
    )
  }
  for (const { declaration } of topology.transientExchanges)
    yield { is: "object", definition: toSent({ kind: "exchange", exchange: declaration }) }
  for (const hosted of topology.queuesByName.values()) {
    const owner = hosted.owner && numbersByOwner.get(hosted.owner)
    yield
    if (isKept(hosted) || (hosted.owner !== undefined && owner === undefined)) continue
    const queue = { ...hosted.definition, placement: hosted.definition.placement ?? { group: home, id: hosted.id } }
    yield { is: "object", definition: toSent({ kind: "queue", queue }), owner, hadConsumer: proxyOf(hosted).hadConsumer }
    for (const binding of topology.eachBindingTo("queue", queue.name)) yield heldBinding(binding, owner)
  }
  const isSent = (hosted: HostedQueue | undefined) => hosted !== undefined && !isKept(hosted)
  for (const { name } of topology.transientExchanges)
    for (const binding of topology.eachBindingOf("exchange", name))
      yield binding.destinationKind === "queue" && isSent(topology.hosted(binding.destination)) ? undefined : heldBinding(binding)
}

export const serveHoldings =
  (time: Time, answer: Answer): NodeLinkAcceptor =>
  (stream) => {
    function* send(request: HoldingsRequest): Generator<void> {
      for (const holding of answer(request)) {
        if (wire.isClosed) return
        yield holding && wire.control(holding)
      }
      wire.control({ is: "end" })
    }
    const handler = { control: (request: HoldingsRequest) => runInSteps("amqp.holdings", send(request)), closed: () => {} }
    const wire: Wire<Holding, HoldingsRequest> = new Wire(stream, time, handler, HoldingsRequest)
    return wire
  }

const add = (mirrors: Array<HeldMirror>, nodeId: number, holding: Holding | undefined): void => {
  if (holding?.is === "mirror") mirrors.push({ ...holding, endpoint: endpointOfNode(nodeId), objects: [] })
  else if (holding?.is === "object") mirrors.at(-1)?.objects.push(holding)
}

/** An answer that is not complete counts as empty, so its node gets no seats. */
const ask = (group: QueueLinks, nodes: NodeTransportService, node: NodeState, request: HoldingsRequest) => {
  const mirrors: Array<HeldMirror> = []
  const take = (holding: Holding): boolean => {
    add(mirrors, node.nodeId, holding)
    return holding.is === "end"
  }
  const asked = askNode(group, nodes, node, { channel: holdingsChannel, request, schema: Holding, take })
  return Effect.map(asked, (outcome) => (outcome === "answered" ? mirrors : []))
}

/** Returns the mirrors of the group's virtual hosts by tenant. `own` answers for this node. */
export const gatherHoldings = (group: QueueLinks, nodes: NodeTransportService, own: Answer) =>
  Effect.gen(function* () {
    const request = { is: "ask", group: group.groupId, epoch: group.epoch } as const
    const others = otherBrokers(group, nodes)
    const mirrors = (yield* Effect.forEach(others, (node) => ask(group, nodes, node, request), {
      concurrency: "unbounded"
    })).flat()
    yield* visitInSteps("amqp.holdings", own(request), (holding) => add(mirrors, nodes.nodeId, holding))
    const mirrorsByTenant = new Map<string, ReadonlyArray<HeldMirror>>()
    for (const mirror of mirrors) mirrorsByTenant.set(mirror.tenant, [...(mirrorsByTenant.get(mirror.tenant) ?? []), mirror])
    return mirrorsByTenant
  })
