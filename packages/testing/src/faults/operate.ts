/**
 * Performs the planned operations of a scenario one at a time, as the manual tells an operator to.
 */
import * as GroupControl from "@effectmq/cluster/placement/GroupControl"
import { removeNode } from "@effectmq/cluster/nodes/NodeRemoval"
import type { Operation } from "../Scenario.js"
import { ClusterNode } from "../cluster/ClusterNode.js"
import { addNode, command, unsettledGroups } from "../cluster/operator.js"
import type { Run } from "../cluster/Run.js"

/** The leader needs this long to begin the moves that an operation has asked for. */
const beginMs = 1000

/** Topics may have a replica on every node with storage that the cluster began with, so their number must not fall. */
const canSpare = ({ nodes, scenario }: Run, node: ClusterNode): boolean => {
  const others = nodes.filter((one) => one !== node).flatMap(({ roles }) => roles)
  const storing = (roles: ReadonlyArray<string>) => roles.filter((role) => role === "journal").length
  return storing(others) >= storing(scenario.nodes.flat()) && others.includes("broker")
}

export const operate = async (run: Run, operations: ReadonlyArray<Operation>): Promise<void> => {
  const { nodes, world } = run
  const drained = new Set<number>()
  let lastNodeId = nodes.length
  const settle = async () => {
    await world.sleep(beginMs)
    await run.until("the cluster settles", () => unsettledGroups(run))
  }
  const endDrains = async () => {
    for (const nodeId of drained) await command(run, GroupControl.drain(nodeId, false))
    drained.clear()
  }
  const add = async ({ roles }: ClusterNode) => {
    nodes.push(new ClusterNode(++lastNodeId, roles, run))
    if (roles.includes("meta")) await addNode(run, lastNodeId)
    await settle()
  }
  const perform: Record<Operation["kind"], (node: ClusterNode, durationMs: number) => Promise<unknown>> = {
    restart: async (node, durationMs) => {
      await node.stop()
      await world.sleep(durationMs)
      node.start()
    },
    drain: async ({ nodeId }) => {
      await endDrains()
      if (await command(run, GroupControl.drain(nodeId))) drained.add(nodeId)
    },
    balance: async () => {
      await endDrains()
      await command(run, GroupControl.balance(false))
    },
    addNode: async (node) => {
      await add(node)
      await command(run, GroupControl.balance(false))
    },
    removeNode: async (node) => {
      await endDrains()
      if (!canSpare(run, node)) await add(node)
      nodes.splice(nodes.indexOf(node), 1)
      if (!(await command(run, removeNode(node.nodeId, "refuse")))) run.violation(`node ${node.nodeId} was not removed`)
      await node.stop()
    }
  }
  for (const { durationMs, kind, node: index } of operations) {
    const node = nodes[index % nodes.length] as ClusterNode
    world.note(`* ${kind} of node ${node.nodeId}`)
    run.count(kind)
    await perform[kind](node, durationMs)
    await settle()
  }
}
