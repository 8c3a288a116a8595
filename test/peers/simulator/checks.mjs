/**
 * Checks that must behave alike under every test runner. runners.test.ts runs this file with Jest and with `node:test`.
 */
import assert from "node:assert/strict"
import { randomUUID } from "node:crypto"
import { tmpdir } from "node:os"
import { join } from "node:path"
import process from "node:process"
import * as Presets from "@effectmq/server/Presets"
import { checkApplication } from "@effectmq/testing/ApplicationCheck"
import { simulateCluster } from "@effectmq/testing/ClusterSimulation"
import { startService } from "../../../docs/examples/order-service/first-version.mjs"
import { shop } from "../../../docs/examples/order-service/shop.mjs"

const test = globalThis.test ?? (await import("node:test")).test
const oneNode = { seed: 1, nodes: [["meta", "journal", "broker"]], faults: [], processFaults: [] }

test("finds the lost order", async () => {
  const processFaults = [{ kind: "kill", process: "orders", at: "written", afterMs: 1000, durationMs: 200 }]
  const options = {
    scenario: () => ({ ...oneNode, processFaults }),
    shrinkRuns: 1,
    directory: join(tmpdir(), "effectmq-runners")
  }
  const error = await checkApplication(Presets.simulated(), shop(startService), options).catch((one) => one)
  process.stdout.write(`${error.message}\n`)
})

test("tells a failed assertion from a crash", async () => {
  const run = (job) =>
    simulateCluster(Presets.simulated(), oneNode, { application: () => ({ workload: { job }, goals: { always: () => true } }) })
  const assertions = [() => assert.equal(1, 2), ...(globalThis.expect ? [() => globalThis.expect(1).toBe(2)] : [])]
  for (const job of assertions) assert.match((await run(job)).violations[0], /^an assertion failed in job/)
  const { trace } = await run(async () => void Promise.reject(new Error(randomUUID())))
  process.stdout.write(`${trace.find((line) => line.includes("exits because"))}\n`)
})
