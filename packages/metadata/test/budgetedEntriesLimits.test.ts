import { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import { expect, it, onTestFinished } from "vitest"
import { chainStart } from "../src/core/log/EntryChain.js"
import { RecentEntries } from "../src/core/log/RecentEntries.js"
import { budgetedEntriesLimits } from "../src/replication/budgetedEntriesLimits.js"

const budget = new Budget()

it.each([
  { workingMib: 80, keptMib: 5 },
  { workingMib: Number.POSITIVE_INFINITY, keptMib: 16 }
])("keeps $keptMib MiB of recent entries with a working memory of $workingMib MiB", ({ keptMib, workingMib }) => {
  const [recent, data] = [new RecentEntries(chainStart, budgetedEntriesLimits(budget)), new Uint8Array(2 ** 20)]
  budget.update({ workingBytes: workingMib * 2 ** 20 })
  onTestFinished(() => budget.update({ workingBytes: Number.POSITIVE_INFINITY }))
  for (let index = 1; index <= 20; index++) recent.push({ index, data, hash: chainStart.hash })
  expect(recent.floor.index).toBe(20 - keptMib)
})
