/**
 * The admin API removes a node that has the only replica of some data.
 */
import { expect, it } from "vitest"
import { Runbook } from "../support/Runbook.js"

it("moves the data of a running node first, and gives up that of a dead one only if it may", { timeout: 300_000 }, async () => {
  const book = new Runbook("docs/how-to/cluster.md")
  const nodeIds = [1, 2, 3, 4]
  await book.prepare(nodeIds, nodeIds, { "cluster.groupsPerNode": 1, "cluster.replicas": 1, "node.warmUp": false })
  for (const nodeId of nodeIds) book.launch(nodeId)
  await book.serving(nodeIds, ["online"])
  expect(await book.api(1, "/api/v1/topics/clicks", "PUT", { partitions: 4 })).toBeDefined()
  for (let key = 0; key < 20; key++)
    expect(await book.api(1, "/api/v1/records/clicks", "POST", { key: `k${key}`, payload: "x" })).toBeDefined()
  const endOffsets = async () =>
    (await book.api<ReadonlyArray<{ endOffset: number }>>(1, "/api/v1/topics/clicks/partitions"))?.map((one) => one.endOffset)
  const before = await endOffsets()
  expect(before?.filter((offset) => offset > 0)).toHaveLength(4)

  expect(await book.api(1, "/api/v1/cluster/nodes/4/loss")).toMatchObject({ lostGroups: [4], movesFirst: true })
  expect(await book.api(1, "/api/v1/cluster/nodes/4", "DELETE")).toBeDefined()
  await book.kill(4)
  await expect.poll(endOffsets, { timeout: 60_000 }).toEqual(before)

  await book.kill(3)
  const refused = await fetch(`http://${book.address(1, "admin.http")}/api/v1/cluster/nodes/3`, { method: "DELETE" })
  expect([refused.status, await refused.text()]).toEqual([409, expect.stringMatching(/ConsentRequired.*it is down.*clicks\/\d/)])
  expect(await book.command(1, "cluster remove 3")).toMatchObject({ code: 1, output: expect.stringContaining("needs --yes") })
  expect(await book.command(1, "cluster remove 3 --yes")).toMatchObject({
    code: 0,
    output: expect.stringMatching(/the cluster loses.*clicks\/\d.*has the only copy/s)
  })
})
