/**
 * The brokers of the cluster as each of them sees the others: who is there, and whose business a name is. A node alone has none of it.
 */
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import {
  generalGroupsOf,
  groupOf,
  groupsOf,
  haveGroupsChanged,
  isImplicit,
  isOffline,
  mayHaveGoneOffline,
  ownerNodeOf
} from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { NodeTarget, NodeTransportService } from "@effectmq/network/nodes/NodeTransport"
import type { NodeState } from "@effectmq/schemas/metadata/Node"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"

export interface BrokerNodes {
  readonly transport: NodeTransportService
  /** Those that are not fenced; this node is always among them. */
  alive(): ReadonlyArray<NodeTarget>
  /** Those that are. */
  lost(): ReadonlyArray<number>
  /** The node that looks after a name: the same one on all nodes that see the same others. */
  keeperOf(name: string): NodeTarget
  /** The version of this node's metadata, and a version since which the nodes and groups have not changed. */
  version(): number
  changedAtVersion(): number
  /** The listener is called when nodes or groups change. `wasOffline`: this group may have gone offline. Returns how to stop. */
  onChange(listener: (wasOffline?: boolean) => void): () => void
}

/** A shard group calls other groups through the transport of nodes, whose targets then carry the group's id as `nodeId`. */
export const groupIdOf = (target: { readonly nodeId: number }): number => target.nodeId

const takesPart = ({ roles }: NodeState): boolean => roles.includes("broker")

/** Each bit of the text and of the number decides about all bits of the result (FNV-1a, then the end of MurmurHash3). */
const weightOf = (nodeId: number, name: string): number => {
  let hash = 0x811c9dc5 ^ Math.imul(nodeId, 0x9e3779b1)
  for (let at = 0; at < name.length; at++) hash = Math.imul(hash ^ name.charCodeAt(at), 0x01000193)
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}

/** Rendezvous hashing: when a node goes, only what it looked after gets another one. */
export const keeperAmong = <Node extends { readonly nodeId: number }>(nodes: ReadonlyArray<Node>, name: string): Node => {
  let [keeper] = nodes as readonly [Node]
  let most = weightOf(keeper.nodeId, name)
  for (const node of nodes) {
    const weight = weightOf(node.nodeId, name)
    if (weight < most || (weight === most && node.nodeId >= keeper.nodeId)) continue
    keeper = node
    most = weight
  }
  return keeper
}

/** A node or a shard group, as others call it. */
export interface Peer extends NodeTarget {
  readonly isLost: boolean
}

const nodesOf = ({ nodesById }: Image): ReadonlyArray<Peer> =>
  [...nodesById.values()].filter(takesPart).flatMap((node) => {
    const { fencedAtMs, nodeId, rpcAddress: address } = node
    return address === undefined ? [] : [{ nodeId, address, isLost: fencedAtMs !== undefined }]
  })

/** The groups, under their own numbers and at the addresses of their owners. */
export const groupPeersOf = (image: Image, groups = groupsOf(image)): ReadonlyArray<Peer> =>
  groups.flatMap((group) => {
    const owner = ownerNodeOf(image, group.groupId)
    if (isImplicit(group) && (owner?.rpcAddress === undefined || !takesPart(owner))) return []
    return [{ nodeId: group.groupId, address: owner?.rpcAddress ?? "", isLost: isOffline(image, group) }]
  })

const viewOf = (peersOf: (image: Image) => ReadonlyArray<Peer>): Effect.Effect<BrokerNodes | undefined> =>
  Effect.gen(function* () {
    const { transport } = yield* ClusterContext
    const metadata = Option.getOrUndefined(yield* Effect.serviceOption(Metadata))
    if (transport === undefined || metadata === undefined) return undefined
    const own: NodeTarget = { nodeId: transport.nodeId, address: `${transport.host}:${transport.port}` }
    const read = (image: Image) => {
      const others = peersOf(image).filter(({ nodeId }) => nodeId !== own.nodeId)
      return {
        // The whole image would keep the topics and users alive that are deleted later.
        image: { groupsById: image.groupsById, nodesById: image.nodesById, version: image.version },
        alive: [own, ...others.filter(({ isLost }) => !isLost)],
        lost: others.flatMap(({ isLost, nodeId }) => (isLost ? [nodeId] : []))
      }
    }
    let known = read(metadata.image())
    const now = () => (haveGroupsChanged(known.image, metadata.image()) ? (known = read(metadata.image())) : known)
    return {
      transport,
      alive: () => now().alive,
      lost: () => now().lost,
      version: () => metadata.image().version,
      changedAtVersion: () => now().image.version,
      keeperOf: (name) => keeperAmong(now().alive, name),
      onChange: (listener) =>
        metadata.onChange((delta) => {
          if (haveGroupsChanged(delta.before, delta.after)) listener(mayHaveGoneOffline(delta, own.nodeId))
        })
    }
  })

/** undefined for a node alone. */
export const brokerNodes = viewOf(nodesOf)

/** Within a controller: the shard groups, in the place of the nodes. */
export const peerGroups = viewOf(groupPeersOf)

const sessionPeersOf = (image: Image) => groupPeersOf(image, generalGroupsOf(image))

/** Those of them that may have sessions. */
export const sessionGroups = viewOf(sessionPeersOf)

/** Where a node sends clients. */
export interface BrokerGroups {
  /** Of this node. */
  readonly nodeId: number
  /** undefined while no other node, and perhaps none at all, serves the group. */
  ownerOf(groupId: number): NodeTarget | undefined
  epochOf(groupId: number): number
  /** A node with a group, if this one is not about to have one. */
  standIn(name: string): NodeTarget | undefined
  /** The groups that may have sessions and are offline. */
  lost(): ReadonlyArray<number>
  /** This node hears no leader of the metadata. */
  isCutOff(): boolean
}

/** undefined for a node alone with its one group. */
export const brokerGroups: Effect.Effect<BrokerGroups | undefined> = Effect.gen(function* () {
  const { isStandalone, transport } = yield* ClusterContext
  const nodeId = transport?.nodeId
  const metadata = Option.getOrUndefined(yield* Effect.serviceOption(Metadata))
  if (metadata === undefined || isStandalone) return undefined
  const ownerOf = (groupId: number) => {
    const owner = ownerNodeOf(metadata.image(), groupId)
    if (nodeId === undefined || owner?.rpcAddress === undefined || owner.nodeId === nodeId || owner.fencedAtMs !== undefined)
      return undefined
    return { nodeId: owner.nodeId, address: owner.rpcAddress }
  }
  return {
    nodeId: nodeId ?? 0,
    ownerOf,
    epochOf: (groupId) => groupOf(metadata.image(), groupId)?.epoch ?? 0,
    standIn: (name) => {
      const groups = generalGroupsOf(metadata.image())
      const owners = groups.flatMap((group) => (group.isOpen && !isImplicit(group) ? (ownerOf(group.groupId) ?? []) : []))
      return owners.length === 0 || groups.some(({ owner }) => owner === nodeId) ? undefined : keeperAmong(owners, name)
    },
    isCutOff: () => metadata.isStale(),
    lost: () => sessionPeersOf(metadata.image()).flatMap((group) => (group.isLost ? [group.nodeId] : []))
  }
})
