import { readBatchHeader } from "@effectmq/schemas/record/RecordBatch"
import { expect, it } from "vitest"
import { emptyBatch } from "../src/fetch/emptyBatch.js"
import { answeredBatches } from "../src/fetch/fetchBatches.js"

const answer = (batches: ReadonlyArray<Buffer>, isCommittedOnly: boolean) =>
  answeredBatches({ batches, nextOffset: 7 }, { isCommittedOnly, offset: 3 }, 7).batches.map((batch) => readBatchHeader(batch))

it("moves a read_committed consumer past a range without records with a marker, because librdkafka takes an empty batch for a cut one", () => {
  for (const batches of [[], [emptyBatch(6)]])
    expect(answer(batches, true)).toMatchObject([{ baseOffset: 6, control: true, producerId: -1 }])
})

it("gives a read_uncommitted consumer an empty batch, which a mirror can copy", () => {
  expect(answer([], false)).toMatchObject([{ baseOffset: 6, control: false }])
})
