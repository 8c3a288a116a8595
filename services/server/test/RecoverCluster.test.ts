import { mkdirSync, mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { load } from "@effectmq/server/ConfigFile"
import { setAsideFolders } from "@effectmq/server/backup/RecoverCluster"
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished } from "vitest"

it("finds the damaged files that any process of a survivor has set aside", async () => {
  const dataDir = mkdtempSync(join(tmpdir(), "effectmq-recover-"))
  onTestFinished(() => rmSync(dataDir, { recursive: true }))
  const found = load({ flags: [], environment: { EFFECTMQ_DATA_DIR: dataDir } }).pipe(
    Effect.flatMap(setAsideFolders),
    Effect.provide(NodeFileSystem.layer)
  )
  for (const folder of ["shards", "process-2/shards"]) mkdirSync(join(dataDir, folder), { recursive: true })
  expect(await Effect.runPromise(found)).toEqual([])
  const damaged = ["shards/damaged", "process-3/shards/damaged"].map((folder) => join(dataDir, folder))
  for (const folder of damaged) mkdirSync(folder, { recursive: true })
  expect(await Effect.runPromise(found)).toEqual(damaged)
})
