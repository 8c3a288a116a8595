/**
 * The MQTT suites of this folder once more, in the other shapes of a broker that broker.ts describes. At full size only.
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

it.runIf(isFull).each(["cluster", "spread", "processes"])(
  "MQTT conforms in the shape %s",
  { timeout: 1_200_000 },
  async (shape) => {
    const given = ["--no-file-parallelism", ...suites.map((name) => `test/conformance/${name}.test.ts`)]
    const { stdout } = await promisify(execFile)("npx", ["vitest", "run", "--config", "vitest.workspace.ts", ...given], {
      cwd: fileURLToPath(new URL("../..", import.meta.url)),
      env: { ...process.env, EFFECTMQ_TEST_BROKER: shape, NO_COLOR: "1" }
    })
    expect(stdout).toContain(`${suites.length} passed (${suites.length})`)
  }
)
