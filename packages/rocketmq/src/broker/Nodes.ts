/**
 * Reaches the clients and coordinators of all nodes, this one included.
 */
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import { isAlive } from "@effectmq/metadata/core/placement/Groups"
import { sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import * as NodeRpc from "@effectmq/network/nodes/rpc/NodeRpc"
import * as NodeRpcPeers from "@effectmq/network/nodes/rpc/NodeRpcPeers"
import { NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import {
  type AnswerOf,
  type CallOf,
  type GroupClient,
  type NodeCall,
  RocketMqNodeRpcs,
  rocketMqNodeChannel
} from "@effectmq/schemas/rpc/RocketMqNodeRpcs"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Consumers } from "../consumers/Consumers.js"
import type { Client, Clients } from "./Clients.js"
import { moveCommand } from "../codec/QueueTable.js"
import { type Refusal, refusalOf } from "../core/Refusal.js"
import type { PendingRequests } from "./PendingRequests.js"

type Calls<E = never> = { readonly [Tag in NodeCall]: (call: CallOf<Tag>) => Effect.Effect<AnswerOf<Tag>, E> }

export interface Nodes {
  readonly ownId: number
  /** This node, and the other brokers that are alive. */
  ids(): ReadonlyArray<number>
  ask<Tag extends NodeCall>(nodeId: number, tag: Tag, call: CallOf<Tag>): Effect.Effect<AnswerOf<Tag>, Refusal>
  /** Leaves out the nodes that do not answer. */
  askAll<Tag extends NodeCall>(tag: Tag, call: CallOf<Tag>): Effect.Effect<ReadonlyArray<AnswerOf<Tag>>>
}

/** Clients wait 3 s or more for their answer. */
const callTimeoutMs = 2500
/** A list is sent in one frame between nodes, which holds 16 MiB. A client id has up to 1,024 characters, and a group name 240. */
const listedClientsMax = 10_000
const listedGroupsMax = 60_000

const listed = <A>(tenant: string, all: ReadonlyArray<A>, max: number): Effect.Effect<ReadonlyArray<A>> =>
  all.length <= max
    ? Effect.succeed(all)
    : Effect.logWarning("a list for RocketMQ's admin tools is cut short").pipe(
        Effect.annotateLogs({ tenant, count: all.length, max }),
        Effect.as(all.slice(0, max))
      )

const localCalls = (clients: Clients, consumers: Consumers, requests: PendingRequests): Calls => {
  const matching = (tenant: string, isWanted: (client: Client) => boolean) =>
    Effect.suspend(() =>
      listed(
        tenant,
        [...clients.all].filter((client) => client.tenant === tenant && isWanted(client)),
        listedClientsMax
      )
    )
  const shown = ({ clientId, host }: Client): GroupClient => ({ clientId, address: host })
  return {
    GroupsOfTopic: ({ tenant, topic }) =>
      Effect.suspend(() => {
        const groups = consumers
          .homes()
          .filter((home) => home.tenant === tenant)
          .flatMap(({ coordinator }) => [...coordinator.groups()].filter((group) => coordinator.hasPositionIn(group, topic)))
        return listed(tenant, groups, listedGroupsMax)
      }),
    ConsumersOfGroup: ({ group, tenant }) =>
      Effect.map(
        matching(tenant, ({ groups }) => groups.has(group)),
        (members) =>
          members.map((client, at) => {
            // The members of a group subscribe alike, so the first one's subscriptions stand for all.
            const consumption = client.consumptions.get(group)
            return { ...shown(client), consumption: consumption && at > 0 ? { ...consumption, subscriptions: [] } : consumption }
          })
      ),
    ProducersOfGroup: ({ group, tenant, user }) =>
      matching(
        tenant,
        (client) =>
          (user === undefined || user === (client.user ?? "")) && client.producers.has(client.producerKey("group", group))
      ).pipe(Effect.map((producers) => producers.map(shown))),
    MoveConsumers: ({ group, offsets, tenant, topic }) =>
      Effect.sync(() => {
        const command = moveCommand(group, topic, offsets)
        for (const client of clients.all) if (client.tenant === tenant && client.groups.has(group)) client.tell?.(command)
      }),
    FindRequest: ({ correlationId, tenant }) => Effect.sync(() => requests.topicOf(tenant, correlationId) ?? null),
    DeliverReply: (reply) => Effect.sync(() => requests.deliver(reply))
  }
}

export const makeNodes = (ownId: number, clients: Clients, consumers: Consumers, requests: PendingRequests) =>
  Effect.gen(function* () {
    const { metadata } = clients
    const { transport } = yield* ClusterContext
    const local = localCalls(clients, consumers, requests)
    const connect = Effect.gen(function* () {
      yield* Effect.provide(
        NodeRpc.serve(RocketMqNodeRpcs, rocketMqNodeChannel),
        yield* Layer.build(RocketMqNodeRpcs.toLayer(local))
      )
      return yield* NodeRpcPeers.peers(RocketMqNodeRpcs, rocketMqNodeChannel, { callTimeoutMs })
    })
    const peers = transport && (yield* Effect.provideService(connect, NodeTransport, transport))
    const ids = () => {
      const image = metadata.image()
      const all = peers === undefined || !sharesPartitions(image) ? [] : [...image.nodesById.values()]
      const others = all.filter(({ nodeId, roles }) => nodeId !== ownId && roles.includes("broker") && isAlive(image, nodeId))
      return [ownId, ...others.map(({ nodeId }) => nodeId)]
    }
    const stop = metadata.onChange(({ after, before }) => {
      if (after.nodesById !== before.nodesById) peers?.retain(ids())
    })
    yield* Effect.addFinalizer(() => Effect.sync(stop))

    const ask: Nodes["ask"] = (nodeId, tag, call) => {
      if (nodeId === ownId) return local[tag](call)
      const address = metadata.image().nodesById.get(String(nodeId))?.rpcAddress
      if (peers === undefined || address === undefined) return Effect.fail(refusalOf({ message: `node ${nodeId} has left` }))
      return Effect.mapError((peers.at({ nodeId, address }) as Calls<Error>)[tag](call), refusalOf)
    }
    const nodes: Nodes = {
      ownId,
      ids,
      ask,
      askAll: (tag, call) =>
        Effect.map(
          Effect.partition(ids(), (nodeId) => Effect.sandbox(ask(nodeId, tag, call)), { concurrency: "unbounded" }),
          ([answers]) => answers
        )
    }
    return nodes
  })
