import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished } from "vitest"
import { hasRoomFor, holdReceived, PendingProposals } from "../src/connectors/iceberg/PendingProposals.js"

const file = {
  path: "",
  period: 0,
  rows: 1,
  sizeBytes: 1,
  columns: [],
  unstored: { layout: "", bytes: Buffer.alloc(8 * 2 ** 20) }
}

it("limits the unstored files of a proposal and of the process", () => {
  const pending = new PendingProposals()
  pending.set("a", { tableUuid: "", specId: 0, name: "", logId: "", partition: 0, until: 1, files: Array(8).fill(file) })
  const hadRoom = hasRoomFor([file])
  pending.clear()
  expect([hadRoom, hasRoomFor([file]), hasRoomFor([file, file])]).toEqual([false, true, false])
})

it("limits the files that a committer holds for other groups", () => {
  const fits = (count: number) =>
    Effect.runSync(Effect.isSuccess(Effect.scoped(Effect.replicateEffect(holdReceived([file]), count))))
  expect([17, 16, 16].map(fits)).toEqual([false, true, true])
})

it("holds fewer files on a small node", () => {
  processMemory.workingBytes = 60 * 2 ** 20
  onTestFinished(() => void (processMemory.workingBytes = Number.POSITIVE_INFINITY))
  const fits = (files: Array<typeof file>) => Effect.runSync(Effect.isSuccess(Effect.scoped(holdReceived(files))))
  expect([hasRoomFor([file]), fits([file]), fits([file, file])]).toEqual([false, true, false])
})
