/**
 * An encrypted cluster admits only nodes with its master key.
 */
import { rmSync } from "node:fs"
import { expect, it } from "vitest"
import { filesBelow, keyFileWith, marker, newMasterKey, revealing } from "../support/KnownSecrets.js"
import { Runbook } from "../support/Runbook.js"
import { until } from "../support/Until.js"

it("encryption is turned on node by node, and from then on a new node needs the master key", { timeout: 600_000 }, async () => {
  const nodes = new Runbook("docs/how-to/encryption.md")
  const [right, wrong, none] = [keyFileWith(newMasterKey()), keyFileWith(newMasterKey()), undefined]
  const launch = (nodeId: number, keyFile: string | undefined) => {
    nodes.configure(nodeId, { "encryption.keyFile": keyFile })
    return nodes.launch(nodeId)
  }
  const expectRefusal = async (nodeId: number, keyFile: string | undefined, text: string) => {
    const run = launch(nodeId, keyFile)
    expect([await run.ended, run.output]).toEqual([1, expect.stringContaining(text)])
  }
  await nodes.prepare([1], [1])
  await nodes.prepare([2], [1], { "cluster.join": true })
  await nodes.prepare([11, 12], [1], { "node.roles": ["journal"] })
  launch(1, none)
  launch(11, none)
  await nodes.serving([1, 11])
  expect(await nodes.api(1, `/api/v1/topics/${marker}`, "PUT", {})).toBeDefined()

  await nodes.kill(1, 11)
  launch(1, right)
  await until(async () => (await nodes.api(1, "/health/ready")) !== undefined, "node 1 is ready", 90_000)
  // It was there before, so it may still run without the key.
  launch(11, none)
  const alarms = async () => JSON.stringify(await nodes.api(11, "/api/v1/alarms"))
  await expect.poll(alarms, { timeout: 90_000 }).toContain("encryption-missing")
  await nodes.kill(11)
  launch(11, right)
  await nodes.serving([1, 11])

  await Promise.all(
    [2, 12].map((nodeId) => expectRefusal(nodeId, none, "the cluster is encrypted, and this node has no master key"))
  )
  await Promise.all([2, 12].map((nodeId) => expectRefusal(nodeId, wrong, "is not that of the encrypted cluster")))
  expect(revealing([2, 12].flatMap((nodeId) => filesBelow(nodes.dataDir(nodeId))))).toEqual([])
  expect((await nodes.serving([1])).nodes.map(({ nodeId }) => nodeId)).toEqual([1, 11])

  await nodes.kill(11)
  await expectRefusal(11, none, "no master key is configured")
  rmSync(nodes.dataDir(11), { recursive: true })
  await expectRefusal(11, none, "the cluster is encrypted")
  await expectRefusal(11, wrong, "is not that of the encrypted cluster")

  // The refusals have left nothing in the way.
  launch(2, right)
  const added = await nodes.command(1, `cluster add 2 ${nodes.address(2, "cluster.rpc")}`)
  expect(added.code, added.output).toBe(0)
})
