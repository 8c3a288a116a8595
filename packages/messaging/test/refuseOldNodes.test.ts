import type { Image } from "@effectmq/metadata/core/image/Image"
import type { NodeLink } from "@effectmq/network/nodes/NodeTransport"
import { expect, it } from "vitest"
import { refuseOldNodes } from "../src/legacy/refuseOldNodes.js"

it("closes every link on the channel of 0.5, and names the remedy once for each node of that release", () => {
  const nodesById = new Map([
    ["2", { nodeId: 2, version: "0.5.0" }],
    ["3", { nodeId: 3, version: "0.9.0" }]
  ])
  const [reports, closedIds]: [Array<string>, Array<number>] = [[], []]
  const accept = refuseOldNodes({ image: () => ({ nodesById }) as unknown as Image }, (message) => reports.push(message))
  for (const peerNodeId of [2, 3, 2, 4]) accept({ peerNodeId, close: () => closedIds.push(peerNodeId) } as unknown as NodeLink)
  expect(closedIds).toEqual([2, 3, 2, 4])
  expect(reports).toEqual([expect.stringMatching(/^node 2 runs 0\.5\.0 .* stop all nodes/)])
})
