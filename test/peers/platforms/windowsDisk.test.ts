/**
 * No test runs on Windows itself, so the suites that use a simulated disk also run with the rules of Windows.
 */
import { readdirSync, readFileSync } from "node:fs"
import { expect, it } from "vitest"
import { root } from "../../install/Project.js"
import { Tool } from "../../support/Tool.js"

const limitMs = 1_200_000

it("the suites of storage and Raft pass on a disk with the rules of Windows", { timeout: limitMs }, async () => {
  const files = ["packages/storage/test", "packages/raft/test"]
    .flatMap((folder) => readdirSync(root + folder).map((name) => `${folder}/${name}`))
    .filter((path) => path.endsWith(".test.ts") && readFileSync(root + path, "utf8").includes("SimulatedDisk"))
  const words = ["-C", root, "TEST_WINDOWS_DISK=1", "NO_COLOR=1", "npm", "test", "--ignore-scripts", "--", ...files]
  expect(await Tool.run("env", words, undefined, limitMs)).toContain(`${files.length} passed (${files.length})`)
})
