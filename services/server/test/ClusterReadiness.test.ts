import { implicitGroup } from "@effectmq/metadata/core/placement/Groups"
import { emptyImage } from "@effectmq/metadata/core/image/Image"
import type { NodeRole } from "@effectmq/schemas/metadata/Node"
import { expect, it } from "vitest"
import { clusterProblemOf } from "../src/cluster/ClusterReadiness.js"

interface Standing {
  readonly staleMs?: number
  readonly fenced?: ReadonlyArray<number>
  readonly role?: NodeRole
  readonly fault?: string
}

/** Of node 4, which stores nothing. The only group is on the nodes 1 to 3. */
const problemOf = ({ fault, fenced = [], role = "broker", staleMs = 0 }: Standing) => {
  const nodesById = [1, 2, 3, 4].reduce((table, nodeId) => {
    const node = { nodeId, name: "n", version: "1", roles: [role], addresses: [], registeredAtMs: 0, isStoreless: true } as const
    return table.set(String(nodeId), { ...node, fencedAtMs: fenced.includes(nodeId) ? 1 : undefined })
  }, emptyImage.nodesById)
  const groupsById = emptyImage.groupsById.set("1", { ...implicitGroup(1), revision: 1, replicas: [1, 2, 3] })
  return clusterProblemOf(
    { fault: () => fault, staleMs: () => staleMs, image: () => ({ ...emptyImage, nodesById, groupsById }) },
    4
  )
}

it.each<readonly [string, Standing, string | undefined]>([
  ["an election", { staleMs: 1000 }, undefined],
  ["one lost replica", { fenced: [1] }, undefined],
  ["no quorum", { staleMs: 12_500 }, "no majority of the cluster's nodes has been reachable for 12 s"],
  ["its own fence", { fenced: [4] }, "the cluster has fenced this node, because the leader gets no heartbeats from it"],
  ["no group online, on a broker", { fenced: [1, 2] }, "no shard group has a majority of its replicas online"],
  ["no group online, on a metadata node", { fenced: [1, 2], role: "meta" }, undefined],
  ["a fault of its own, which is reported instead", { staleMs: 12_500, fault: "has a full disk" }, undefined]
])("what the cluster means for readiness: %s", (_, standing, expected) => {
  expect(problemOf(standing)).toBe(expected)
})
