/**
 * The MQTT suites of this folder once more, through a node of a cluster that owns nothing. At full size only.
 */
import { execFile } from "node:child_process"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import { expect, it } from "vitest"
import { isFull } from "../support/Full.js"

const suites =
  "auth capabilities connect disconnect malformed properties5 qos retained session shared subscribe tenants topics websocket will".split(
    " "
  )

it.runIf(isFull)("MQTT conforms through a node that owns nothing", { timeout: 600_000 }, async () => {
  const given = ["--no-file-parallelism", ...suites.map((name) => `test/conformance/${name}.test.ts`)]
  const { stdout } = await promisify(execFile)("npx", ["vitest", "run", "--config", "vitest.workspace.ts", ...given], {
    cwd: fileURLToPath(new URL("../..", import.meta.url)),
    env: { ...process.env, EFFECTMQ_TEST_BROKER: "cluster", NO_COLOR: "1" }
  })
  expect(stdout).toContain(`${suites.length} passed (${suites.length})`)
})
