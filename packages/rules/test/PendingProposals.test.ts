import { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished } from "vitest"
import { holdReceived, PendingProposals } from "../src/connectors/iceberg/PendingProposals.js"

const budget = new Budget()

const file = {
  path: "",
  period: 0,
  rows: 1,
  sizeBytes: 1,
  columns: [],
  unstored: { layout: "", bytes: Buffer.alloc(8 * 2 ** 20) }
}

it("limits the unstored files of a proposal and of the process", () => {
  const pending = new PendingProposals(budget)
  pending.set("a", { tableUuid: "", specId: 0, name: "", logId: "", partition: 0, until: 1, files: Array(8).fill(file) })
  const hadRoom = new PendingProposals(budget).hasRoomFor([file])
  pending.clear()
  expect([
    hadRoom,
    new PendingProposals(budget).hasRoomFor([file]),
    new PendingProposals(budget).hasRoomFor([file, file])
  ]).toEqual([false, true, false])
})

it("limits the files that a committer holds for other groups", () => {
  const fits = (count: number) =>
    Effect.runSync(Effect.isSuccess(Effect.scoped(Effect.replicateEffect(holdReceived(budget, [file]), count))))
  expect([17, 16, 16].map(fits)).toEqual([false, true, true])
})

it("holds fewer files on a small node", () => {
  budget.update({ workingBytes: 60 * 2 ** 20 })
  onTestFinished(() => budget.update({ workingBytes: Number.POSITIVE_INFINITY }))
  const fits = (files: Array<typeof file>) => Effect.runSync(Effect.isSuccess(Effect.scoped(holdReceived(budget, files))))
  expect([new PendingProposals(budget).hasRoomFor([file]), fits([file]), fits([file, file])]).toEqual([false, true, false])
})
