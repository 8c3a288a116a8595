/**
 * The real command stays within the memory limit of its container, whatever its clients do.
 */
import { describe, expect, it, onTestFailed, onTestFinished } from "vitest"
import { causes } from "./causes.js"
import { World } from "./World.js"

const mebibyte = 1024 * 1024

/** Any two of limit, nodes and message size meet in some row. */
const setups = [
  { limitMib: 256, nodes: 1, messageBytes: 500_000 },
  { limitMib: 256, nodes: 1, messageBytes: 500 },
  { limitMib: 256, nodes: 3, messageBytes: 500_000 },
  { limitMib: 512, nodes: 1, messageBytes: 500_000 },
  { limitMib: 512, nodes: 3, messageBytes: 500 }
]

describe.each(setups)("$nodes x $limitMib MiB, messages of $messageBytes bytes", ({ limitMib, messageBytes, nodes }) => {
  it.each(Object.entries(causes))("%s", async (_, cause) => {
    const world = new World(limitMib * mebibyte, messageBytes)
    onTestFinished(() => world.stop(), 60_000)
    onTestFailed(() => {
      for (const node of world.nodes) console.log(node.output.replaceAll(/.*"publish refused".*\n/g, "").slice(-4000))
    })
    await world.start(nodes)
    const expectAlive = async () => {
      for (const { adminUrl, isRunning } of world.nodes) {
        expect(isRunning, "the broker runs").toBe(true)
        expect((await fetch(`${adminUrl}/health/live`, { signal: AbortSignal.timeout(10_000) })).status).toBe(200)
      }
    }
    const removeCause = await cause(world)
    await expectAlive()
    await removeCause()
    await world.isServed()
    await expectAlive()
    for (const { limitBytes, peakBytes } of world.containers) expect(peakBytes).toBeLessThan(limitBytes)
  })
})
