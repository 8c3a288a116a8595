/**
 * `checkApplication` under Jest and `node:test`. The suites in test/sim run it under Vitest.
 */
import { execFile } from "node:child_process"
import { join } from "node:path"
import process from "node:process"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import { expect, it } from "vitest"
import { installed } from "../installs.mjs"

const cwd = fileURLToPath(new URL(".", import.meta.url))
const node = (...args: ReadonlyArray<string>) => promisify(execFile)(process.execPath, args, { cwd })

it("a seed gives the same run and the same failure under Jest and node:test", async () => {
  const config = { transform: {}, testMatch: ["**/checks.mjs"], testTimeout: 200_000, setupFiles: ["@effectmq/testing/Preload"] }
  const jest = join(installed("jest"), "node_modules", "jest", "bin", "jest.js")
  const underJest = await node("--experimental-vm-modules", jest, "--config", JSON.stringify({ ...config, rootDir: cwd }))
  const underNode = await node("checks.mjs")
  expect(underJest.stdout).toContain("node_modules/jest/bin/jest.js checks.mjs -t 'finds the lost order$'")
  expect(underNode.stdout).toMatch(/Reproduce: EFFECTMQ_REPLAY=\S+ node checks.mjs/)
  for (const { stdout } of [underJest, underNode]) expect(stdout).not.toContain("Warning")
  for (const pattern of [/the warehouse never received order-\d+/, /seed-1-\w+\.html/, /exits because of Error: [\w-]+/])
    expect(underJest.stdout).toContain(pattern.exec(underNode.stdout)?.[0] ?? pattern)
})
