/** A start with fewer processes lets only those folders retire that hold a process's data and nothing else. */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { resolve } from "@effectmq/schemas/config/Settings"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { expect, it, onTestFinished } from "vitest"
import { planProcesses } from "../src/retirement/planProcesses.js"

const planThreeToOne = (...folders: ReadonlyArray<string>) => {
  const dataDir = mkdtempSync(join(tmpdir(), "effectmq-plan-"))
  onTestFinished(() => rmSync(dataDir, { recursive: true }))
  for (const folder of folders) mkdirSync(join(dataDir, folder), { recursive: true })
  const { settings } = Result.getOrThrow(resolve({ flags: [`data.dir=${dataDir}`, "log.level=error"] }))
  return Effect.runPromise(Effect.provide(planProcesses(settings, 1, 3), NodeFileSystem.layer))
}

it("retires the surplus processes", async () => {
  expect(await planThreeToOne("process-2/shards", "process-3/shards", "process-3/keys")).toEqual({ count: 3, lastingCount: 1 })
})

it("keeps them if a folder has files of somebody else", async () => {
  expect(await planThreeToOne("process-2/shards", "process-3/shards", "process-3/notes")).toEqual({ count: 3, lastingCount: 3 })
})

it.each([
  ["an empty mount point", ["process-2", "process-3/shards"]],
  ["a missing folder", ["process-3/shards"]],
  ["a folder of somebody else", ["process-2/notes", "process-3/shards"]]
])("refuses %s", async (_, folders) => {
  await expect(planThreeToOne(...folders)).rejects.toThrow(/no shards can be read in .*process-2\. /)
})
