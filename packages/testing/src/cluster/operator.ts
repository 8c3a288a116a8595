/**
 * What an operator does and looks at, through the services behind `effectmq cluster`.
 */
import * as GroupControl from "@effectmq/cluster/placement/GroupControl"
import { ClusterControl } from "@effectmq/metadata/ClusterControl"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { isInternalTopic } from "@effectmq/metadata/core/placement/Placement"
import { availableNodesOf } from "@effectmq/metadata/core/placement/TopicReplicas"
import { groupOf, groupsOf } from "@effectmq/metadata/core/placement/Groups"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type { NodeServices } from "../SimulatedMachine.js"
import { memberOf } from "./ClusterNode.js"
import type { Run } from "./Run.js"

/** Through any node. Answers whether it succeeded. */
export const command = async (run: Run, effect: Effect.Effect<unknown, unknown, NodeServices>): Promise<boolean> => {
  const exit = await run.random.pick(run.nodes).run(effect)
  if (Exit.isFailure(exit)) run.world.note(`operator: ${Cause.squash(exit.cause)}`)
  return Exit.isSuccess(exit)
}

export const insist = async (run: Run, effect: Effect.Effect<unknown, unknown, NodeServices>): Promise<void> => {
  while (!(await command(run, effect))) await run.world.sleep(500)
}

/** Only when a dry run says that nothing would be lost. */
export const removeNode = (run: Run, nodeId: number): Promise<void> =>
  insist(
    run,
    Effect.gen(function* () {
      yield* Effect.sleep(3000)
      const image = yield* (yield* Metadata).sync
      if (!image.nodesById.has(String(nodeId))) return
      const loss = GroupControl.lossOf(image, nodeId, [])
      if (loss.lostGroups.length + loss.reducedGroups.length > 0) return yield* Effect.fail(`would lose ${JSON.stringify(loss)}`)
      yield* (yield* ClusterControl).removeNode(nodeId)
    })
  )

export const addNode = (run: Run, nodeId: number): Promise<void> =>
  insist(
    run,
    Effect.gen(function* () {
      if ((yield* (yield* Metadata).sync).nodesById.has(String(nodeId))) return
      yield* (yield* ClusterControl).addNode({ ...memberOf(nodeId), voter: true })
    })
  )

/** Moves partitions to other nodes, each with as many replicas as before. Some moves are changed or ended on their way. */
export const reassignFor = async (run: Run, durationMs: number): Promise<void> => {
  const { random, world } = run
  const move = Effect.gen(function* () {
    const image = (yield* Metadata).image()
    const topics = [...image.topicsByName.values()].filter(({ name }) => !isInternalTopic(name))
    const { name, owners = [], tenant, topicId } = random.pick(topics)
    const partition = random.int(0, owners.length - 1)
    const count = groupOf(image, owners[partition])?.copies ?? 0
    const nodeIds = [...availableNodesOf(image)]
    if (nodeIds.length < count) return
    const replicas = Array.from({ length: count }, () => nodeIds.splice(random.int(0, nodeIds.length - 1), 1)[0] as number)
    const asked = { _tag: "MovePartition", ...(yield* stamp), tenant, name, topicId, partition } as const
    yield* (yield* Controller).submit(random.chance(0.9) ? { ...asked, replicas } : asked)
  })
  for (const untilMs = world.nowMs + durationMs; world.nowMs < untilMs && run.isWriting; await world.sleep(random.int(50, 900))) {
    if (await command(run, move)) run.count("reassignments")
  }
}

/** Moves of partitions, and groups that some node does not see online with all their replicas in sync. */
export const unsettledGroups = (run: Run): ReadonlyArray<string> =>
  run.nodes.flatMap(({ problem, services }) => {
    if (services === undefined) return problem ?? []
    const image = Context.get(services, Metadata).image()
    return [
      ...[...image.topicsByName.values()].flatMap(({ copies, name }) =>
        copies === undefined ? [] : `${name}: ${JSON.stringify(copies)}`
      ),
      ...groupsOf(image).flatMap((group) => (GroupControl.stateOf(image, group) === "online" ? [] : JSON.stringify(group)))
    ]
  })
