import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import { expect, it, onTestFinished } from "vitest"
import { chainStart } from "../src/core/log/EntryChain.js"
import { RecentEntries } from "../src/core/log/RecentEntries.js"
import { budgetedEntriesLimits } from "../src/replication/budgetedEntriesLimits.js"

it.each([
  { workingMib: 80, keptMib: 5 },
  { workingMib: Number.POSITIVE_INFINITY, keptMib: 16 }
])("keeps $keptMib MiB of recent entries with a working memory of $workingMib MiB", ({ keptMib, workingMib }) => {
  const [recent, data] = [new RecentEntries(chainStart, budgetedEntriesLimits), new Uint8Array(2 ** 20)]
  processMemory.workingBytes = workingMib * 2 ** 20
  onTestFinished(() => void Object.assign(processMemory, { workingBytes: Number.POSITIVE_INFINITY }))
  for (let index = 1; index <= 20; index++) recent.push({ index, data, hash: chainStart.hash })
  expect(recent.floor.index).toBe(20 - keptMib)
})
