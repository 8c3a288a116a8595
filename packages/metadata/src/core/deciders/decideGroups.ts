/**
 * Commands on shard groups. Whoever changes a group names its next revision, so a decision that was made on old metadata is refused.
 */
import { LimitReached, UnknownNode } from "@effectmq/schemas/metadata/MetadataError"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import type { NodeLocation, ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import { groupOf, isImplicit, quorumOf, reducedTo } from "../placement/Groups.js"
import { hasQueuesIn, type Image } from "../image/Image.js"
import { limitInForce, settingByLimit } from "../ConfiguredLimits.js"
import { limits } from "../limits.js"
import { type DecideOne, defined, done, refuse } from "./Outcome.js"
import { checkInt, checkText, invalid, invalidBecause } from "./validate.js"

const checkGroup = (image: Image, { copies, epoch, groupId, owner, primary, replicas, revision }: ShardGroup) => {
  const known = image.groupsById.get(String(groupId))
  if (revision !== (known?.revision ?? 0) + 1)
    return invalidBecause("revision", revision, `group ${groupId} has changed meanwhile`)
  if (replicas.length > 0 && !replicas.includes(primary)) return invalid("primary", primary, "one of the replicas")
  const stranger = replicas.find((nodeId) => !image.nodesById.has(String(nodeId)) && known?.replicas.includes(nodeId) !== true)
  if (stranger !== undefined) return new UnknownNode({ nodeId: stranger })
  const epochMin = known === undefined ? 0 : known.epoch + (known.owner === owner && known.primary === primary ? 0 : 1)
  return checkInt("epoch", epoch, epochMin) ?? checkInt("copies", copies, 1, limits.replicasMax)
}

const checkLocation = (image: Image, { host, nodeId, rack = "" }: NodeLocation) =>
  image.nodesById.has(String(nodeId)) ? (checkText("host", host, 1) ?? checkText("rack", rack, 0)) : new UnknownNode({ nodeId })

export const changeGroups: DecideOne<"ChangeGroups"> = (image, { groups, locations }, _passedMs, configured) => {
  const problems = [...groups.map((one) => checkGroup(image, one)), ...locations.map((one) => checkLocation(image, one))]
  const wrong = problems.find((problem) => problem !== undefined)
  if (wrong !== undefined) return refuse(wrong)
  const added = groups.filter(({ revision }) => revision === 1).length
  const max = limitInForce("groupsMax", configured)
  // A cluster that is over a lowered limit must still be able to fail over.
  if (added > 0 && image.groupsById.size + added > max) {
    return refuse(new LimitReached({ what: "shard groups", max, setting: settingByLimit.groupsMax }))
  }
  return done(
    ...locations.map((location): MetadataEvent => ({ _tag: "NodeLocated", ...defined(location) })),
    ...groups.map((group): MetadataEvent => ({ _tag: "GroupPut", ...group }))
  )
}

/**
 * An implicit group ends with its node. Queues that are placed in it need a record that it is retired, since a group that is merely unknown may
 * be a new one.
 */
const implicitWithQueues = (image: Image, nodeId: number): ReadonlyArray<ShardGroup> => {
  const group = groupOf(image, nodeId)
  if (group === undefined || !isImplicit(group)) return []
  return [...image.tenantsById.keys()].some((tenant) => hasQueuesIn(image, tenant, [nodeId])) ? [group] : []
}

/** The groups that could never reach a quorum again without the node, as its removal leaves them. The others replace it by themselves. */
export const groupsReducedWithout = (image: Image, nodeId: number): ReadonlyArray<ShardGroup> => {
  const remains = (other: number) => other !== nodeId && image.nodesById.has(String(other))
  return [...image.groupsById.values(), ...implicitWithQueues(image, nodeId)]
    .filter(({ replicas }) => replicas.includes(nodeId) && replicas.filter(remains).length < quorumOf(replicas))
    .map((group) => reducedTo(group, remains))
}
