import { batchProducerId } from "@effectmq/schemas/record/RecordBatch"
import { TransactionIndex } from "@effectmq/storage/shards/TransactionIndex"
import { expect, it, vi } from "vitest"
import { plainProblem } from "../src/transactions/Enlistment.js"
import type { Partition } from "../src/topics/Partition.js"

it("a plain batch creates no map of open transactions, and is refused while its producer has one", () => {
  const transactions = new TransactionIndex(0)
  const partition = { producers: { transactions } } as Partition
  const batch = Buffer.alloc(64)
  const createsMap = vi.spyOn(transactions, "firstOffsetsByProducer", "get")
  expect(plainProblem(partition, batch)).toBeUndefined()
  expect(createsMap).not.toHaveBeenCalled()
  transactions.begin(batchProducerId(batch), 0)
  expect(plainProblem(partition, batch)).toBeDefined()
})
