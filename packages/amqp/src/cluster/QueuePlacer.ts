/**
 * Chooses the shard group of a new queue of one virtual host. A queue stays in its group for as long as it exists.
 */
import { type ControllerService, stamp } from "@effectmq/metadata/Controller"
import {
  generalGroupsOf,
  groupOf,
  isAlive,
  isImplicit,
  storageNodesOf,
  usualCopiesOf
} from "@effectmq/metadata/core/placement/Groups"
import { type Image, topicOf } from "@effectmq/metadata/core/image/Image"
import { hostGroupOf, ownerOf, queueGroupsTopic } from "@effectmq/metadata/core/placement/Placement"
import { limits } from "@effectmq/metadata/core/limits"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { defaultTenant } from "@effectmq/schemas/Ids"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import { nodeOfEndpoint } from "@effectmq/schemas/rpc/GroupLink"
import * as Effect from "effect/Effect"
import { AmqpError } from "../codec/ReplyCode.js"
import type { QueueDefinition } from "../topology/Definition.js"
import { typeOf } from "../topology/Equivalence.js"
import type { Topology } from "../topology/Topology.js"
import { streamTopicOf } from "@effectmq/metadata/core/placement/withStreams"

export interface PlacerPorts {
  readonly metadata: MetadataService
  readonly controller: ControllerService
  readonly locator: () => string
}

export interface Choice {
  /** undefined: that of the virtual host. */
  readonly group: number | undefined
  /** No other group would do. */
  readonly isRequired: boolean
}

export class QueuePlacer {
  /** The chosen groups of the declarations that are under way, which the topology does not count yet. */
  private readonly pendingGroupsByName = new Map<string, number>()
  private readonly pendingCountsByGroup = new Map<number, number>()

  constructor(
    private readonly tenant: string,
    private readonly topology: Topology,
    private readonly ports: PlacerPorts
  ) {}

  /** `origin`: the mirror that serves the client. `isKept`: the queue is stored. Any other needs a placement to keep its id at the next home. */
  choose(definition: QueueDefinition, isKept: boolean, origin: number | undefined): Effect.Effect<Choice, AmqpError> {
    return Effect.suspend(() => {
      const { locator, metadata } = this.ports
      const image = metadata.image()
      const home = hostGroupOf(image, this.tenant)
      const near = origin === undefined ? undefined : groupNear(image, origin)
      const chosen = (group: number | undefined, isRequired = false) => ({
        group: isKept ? (group === home ? undefined : group) : (group ?? home),
        isRequired
      })
      const { arguments: given, name } = definition
      const topic = typeOf(definition) === "stream" ? topicOf(image, this.tenant, streamTopicOf(name)) : undefined
      if (topic !== undefined) return Effect.succeed(chosen(ownerOf(image, topic, 0), true))
      const wish = given.get("x-queue-leader-locator")?.value ?? (isKept || locator() === "home" ? locator() : "client-local")
      const pick = (groups: ReadonlyArray<ShardGroup>) =>
        this.addPending(name, this.pick(groups, wish, groupOf(metadata.image(), near ?? home), home))
      const copies = copiesOf(image, definition)
      if (copies !== undefined) return Effect.map(this.groupsWith(copies, name), (groups) => chosen(pick(groups), true))
      if (wish === "home" || (wish === "client-local" && near === undefined)) return Effect.succeed(chosen(home))
      const usable = generalGroupsOf(image).filter((group) => !isImplicit(group) && group.isOpen && isAlive(image, group.owner))
      return Effect.succeed(chosen(pick(usable)))
    })
  }

  /** Must follow each `choose`, once the declaration has succeeded or failed. A name has one declaration at a time. */
  release(name: string): void {
    const group = this.pendingGroupsByName.get(name)
    if (group === undefined) return
    this.pendingGroupsByName.delete(name)
    const count = (this.pendingCountsByGroup.get(group) ?? 0) - 1
    if (count > 0) this.pendingCountsByGroup.set(group, count)
    else this.pendingCountsByGroup.delete(group)
  }

  private addPending(name: string, group: number | undefined): number | undefined {
    if (group === undefined) return undefined
    this.pendingGroupsByName.set(name, group)
    this.pendingCountsByGroup.set(group, (this.pendingCountsByGroup.get(group) ?? 0) + 1)
    return group
  }

  /** Returns the nearest of the groups with the fewest queues. */
  private pick(groups: ReadonlyArray<ShardGroup>, wish: unknown, near: ShardGroup | undefined, home: number | undefined) {
    const counts = this.counts(home)
    const distanceOf = ({ groupId, owner }: ShardGroup) => (groupId === near?.groupId ? 0 : owner === near?.owner ? 1 : 2)
    // One process gains nothing by a second group.
    const isBalanced = wish !== "client-local" && groups.some(({ owner }) => owner !== near?.owner)
    const countOf = ({ groupId }: ShardGroup) => (isBalanced ? (counts.get(groupId) ?? 0) : 0)
    const [best] = [...groups].sort((left, right) => countOf(left) - countOf(right) || distanceOf(left) - distanceOf(right))
    return best?.groupId
  }

  private counts(home: number | undefined): Map<number | undefined, number> {
    const countsByGroup = new Map<number | undefined, number>(this.pendingCountsByGroup)
    for (const [group = home, count] of this.topology.sharedQueueCountsByGroup)
      countsByGroup.set(group, (countsByGroup.get(group) ?? 0) + count)
    return countsByGroup
  }

  /** They are those of an internal topic that has chosen so many replicas, which also keeps them from getting fewer. */
  private groupsWith(replicas: number, queue: string): Effect.Effect<ReadonlyArray<ShardGroup>, AmqpError> {
    const { controller, metadata } = this.ports
    const name = `${queueGroupsTopic}${replicas}`
    const refused = (why: string) =>
      new AmqpError("preconditionFailed", `queue '${queue}' cannot have ${replicas} replicas: ${why}`)
    return Effect.gen(function* () {
      if (topicOf(metadata.image(), defaultTenant, name) === undefined) {
        const topic = { tenant: defaultTenant, name, replicas, partitions: storageNodesOf(metadata.image()).length }
        yield* controller.submit({ _tag: "CreateTopic", ...(yield* stamp), ...topic, cleanup: "compact" }).pipe(
          Effect.catchTag("TopicExists", () => Effect.void),
          Effect.mapError(({ message }) => refused(message))
        )
      }
      const image = metadata.image()
      const groups = (topicOf(image, defaultTenant, name)?.owners ?? []).flatMap((groupId) => groupOf(image, groupId) ?? [])
      const usable = groups.filter(({ copies, owner }) => copies >= replicas && isAlive(image, owner))
      return usable.length > 0 ? usable : yield* Effect.fail(refused("no shard group with so many is online"))
    })
  }
}

/** The first group of the mirror's node, if it has any. */
const groupNear = (image: Image, origin: number): number | undefined => {
  const nodeId = nodeOfEndpoint(origin)
  const own = generalGroupsOf(image).filter(({ owner }) => owner === nodeId)
  return (own.find(({ groupId }) => groupId === nodeId) ?? own[0])?.groupId
}

/** The replicas that it asks for, as far as there are nodes; undefined: the cluster's usual ones. */
const copiesOf = (image: Image, { arguments: given }: QueueDefinition): number | undefined => {
  const size = given.get("x-quorum-initial-group-size") ?? given.get("x-initial-cluster-size")
  if (size === undefined) return undefined
  const copies = Math.min(Number(size.value), storageNodesOf(image).length, limits.replicasMax)
  return copies === usualCopiesOf(image) ? undefined : copies
}
