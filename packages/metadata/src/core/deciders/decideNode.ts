/**
 * Commands on the nodes of the cluster.
 */
import { lostNodes } from "@effectmq/schemas/metadata/NodeAdmission"
import {
  forgetDamage,
  forgetEncryption,
  forgetLoss,
  forgetParts,
  forgetStop,
  recordReplacedStore,
  recordsOf
} from "../cluster/admission.js"
import { groupsReducedWithout } from "./decideGroups.js"
import { recordReduction } from "../cluster/histories.js"
import { groupsOf } from "../placement/Groups.js"
import { InvalidMembership } from "@effectmq/schemas/metadata/MetadataError"
import { LimitReached, NodeIdTaken, UnknownNode } from "@effectmq/schemas/metadata/MetadataError"
import type { CommandOf } from "@effectmq/schemas/metadata/MetadataCommand"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import type { Node } from "@effectmq/schemas/metadata/Node"
import { stableJson } from "@effectmq/schemas/json/StableJson"
import { limits } from "../limits.js"
import { type DecideOne, done, fieldsOf, put, refuse } from "./Outcome.js"
import { upgradeNeededToJoin } from "../cluster/compatibility.js"
import { checkInt, checkText, invalid } from "./validate.js"

const checkRpcAddress = (address: string) =>
  checkText("rpcAddress", address, 1) ??
  (/^[^\s]+:\d{1,5}$/.test(address) ? undefined : invalid("rpcAddress", address, "host:port"))

const checkNode = (command: CommandOf<"RegisterNode">) => {
  const wrong =
    checkInt("nodeId", command.nodeId, 1, 2147483647) ??
    checkText("name", command.name, 1) ??
    checkText("version", command.version, 1) ??
    (command.storeId === undefined ? undefined : checkText("storeId", command.storeId, 1)) ??
    (command.rpcAddress === undefined ? undefined : checkRpcAddress(command.rpcAddress))
  if (wrong !== undefined) return wrong
  if (command.addresses.length > limits.addressesPerNodeMax) {
    return invalid("addresses", command.addresses.length, `at most ${limits.addressesPerNodeMax}`)
  }
  for (const address of command.addresses) {
    const wrongAddress =
      checkText("addresses.listener", address.listener, 1) ??
      checkText("addresses.host", address.host, 1) ??
      checkInt("addresses.port", address.port, 0, 65535)
    if (wrongAddress !== undefined) return wrongAddress
  }
  return undefined
}

/**
 * Registering what is known already changes nothing, so that a restart leaves no event. A node that comes with another store than
 * it is known with has lost what it promised to the others, or is a second one with the same number. Only the leader can tell which,
 * and it then sets `replacesStoreId` (recovery/RebuildSource).
 */
export const registerNode: DecideOne<"RegisterNode"> = (image, command) => {
  const wrong = checkNode(command)
  if (wrong !== undefined) return refuse(wrong)
  const { nodeId } = command
  const known = image.nodesById.get(String(nodeId))
  if (known === undefined && image.nodesById.size >= limits.nodesMax) {
    return refuse(new LimitReached({ what: "nodes", max: limits.nodesMax }))
  }
  const { replacesStoreId, ...fields } = fieldsOf(command)
  if (replacesStoreId !== undefined && known === undefined) return refuse(new UnknownNode({ nodeId }))
  if (known?.storeId !== undefined && known.storeId !== (replacesStoreId ?? command.storeId)) {
    return refuse(new NodeIdTaken({ nodeId, storeId: known.storeId }))
  }
  const tooOld = upgradeNeededToJoin(image, command)
  if (tooOld !== undefined) return refuse(tooOld)
  if (command.isStoreless === true && groupsOf(image).some(({ replicas }) => replicas.includes(nodeId))) {
    const reason = "it stores data, so it needs the role journal: drain it first, or start an empty node with a new id"
    return refuse(new InvalidMembership({ nodeId, reason }))
  }
  const isLost = known === undefined && recordsOf(image, lostNodes).has(nodeId)
  if (isLost && command.storeId === undefined && command.isStoreless !== true) {
    const reason = "it was given up in the recovery of this cluster: start it with an empty data directory and a new node.id"
    return refuse(new InvalidMembership({ nodeId, reason }))
  }
  const node: Node = { ...fields, registeredAtMs: command.atMs }
  if (replacesStoreId !== undefined) {
    const replaced = replacesStoreId === command.storeId ? [] : [recordReplacedStore(image, nodeId, replacesStoreId)]
    return put(false, { _tag: "NodeRegistered", ...node }, { _tag: "NodeFenced", nodeId, fencedAtMs: command.atMs }, ...replaced)
  }
  if (known === undefined) return put(true, { _tag: "NodeRegistered", ...node }, ...(isLost ? forgetLoss(image, nodeId) : []))
  const { fencedAtMs, ...registered } = known
  const same = stableJson({ ...node, registeredAtMs: known.registeredAtMs }) === stableJson(registered)
  if (!same) return put(false, { _tag: "NodeRegistered", ...node })
  return fencedAtMs === undefined ? put(false) : put(false, { _tag: "NodeUnfenced", nodeId })
}

export const fenceNode: DecideOne<"FenceNode"> = (image, { nodeId, atMs }) => {
  const known = image.nodesById.get(String(nodeId))
  if (known === undefined) return refuse(new UnknownNode({ nodeId }))
  return known.fencedAtMs === undefined ? done({ _tag: "NodeFenced", nodeId, fencedAtMs: atMs }) : done()
}

export const unfenceNode: DecideOne<"UnfenceNode"> = (image, { nodeId }) => {
  const known = image.nodesById.get(String(nodeId))
  if (known === undefined) return refuse(new UnknownNode({ nodeId }))
  const events: ReadonlyArray<MetadataEvent> = known.fencedAtMs === undefined ? [] : [{ _tag: "NodeUnfenced", nodeId }]
  return done(...events)
}

export const unregisterNode: DecideOne<"UnregisterNode"> = (image, { nodeId }) =>
  image.nodesById.has(String(nodeId))
    ? done(
        { _tag: "NodeUnregistered", nodeId },
        ...forgetEncryption(image, nodeId),
        ...forgetDamage(image, nodeId),
        ...forgetParts(image, nodeId),
        ...forgetStop(image, nodeId),
        ...groupsReducedWithout(image, nodeId).flatMap((group) => [
          { _tag: "GroupPut", ...group } as const,
          ...recordReduction(image, group)
        ])
      )
    : refuse(new UnknownNode({ nodeId }))
