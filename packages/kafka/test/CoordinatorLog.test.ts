/**
 * A write of very many records, which is encoded in steps.
 */
import { batchRecordCount } from "@effectmq/schemas/record/RecordBatch"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import { expect, it, onTestFinished, vi } from "vitest"
import { CoordinatorLog, type KeyedRecord } from "../src/groups/CoordinatorLog.js"

const counts = [1, 20_000, 2, 30_000, 3]

/** Every look at the clock takes a millisecond, so that a large write pauses however fast the machine is. */
const writeAll = () => {
  let nowMs = 0
  vi.spyOn(performance, "now").mockImplementation(() => ++nowMs)
  onTestFinished(() => void vi.restoreAllMocks())
  const [shard, time] = [new ManualShard(), new ManualTime()]
  const append = vi.spyOn(shard, "append")
  const log = new CoordinatorLog(shard, time)
  const ended: Array<number> = []
  for (const count of counts) {
    const records = Array.from({ length: count }, (_, at): KeyedRecord => [Buffer.from(String(at)), undefined])
    log.write(records, (error) => ended.push(error === undefined ? count : -count))
  }
  const appended = () => append.mock.calls.map(([batch]) => batchRecordCount(batch))
  return { appended, ended, log, shard, time }
}

it("stores a large write as one batch, in the order of all writes", async () => {
  const { appended, ended, shard, time } = writeAll()
  time.endTick()
  expect(appended()).toEqual([1])
  const appendedAfterTick = () => {
    time.endTick()
    return appended()
  }
  await expect.poll(appendedAfterTick, { timeout: 20_000 }).toEqual(counts)
  shard.commit()
  expect(ended).toEqual(counts)
})

it("appends the writes that are being encoded, and those behind them, at a flush", () => {
  const { appended, log } = writeAll()
  log.flush()
  expect(appended()).toEqual(counts)
})

it("encodes and appends a very large record in turns of their own, ahead of later writes", () => {
  const [shard, time] = [new ManualShard(), new ManualTime()]
  const append = vi.spyOn(shard, "append")
  const log = new CoordinatorLog(shard, time)
  const record: KeyedRecord = [Buffer.from("key"), undefined]
  const encode = vi.fn(() => [record, record])
  const ended: Array<string> = []
  log.write(encode, () => ended.push("large"))
  log.write([record], () => ended.push("small"))
  const counts = Array.from({ length: 5 }, () => {
    const before = [encode.mock.calls.length, append.mock.calls.length]
    time.endTurn()
    return before.join()
  })
  shard.commit()
  expect(counts).toEqual(["0,0", "0,0", "1,0", "1,1", "1,2"])
  expect(ended).toEqual(["large", "small"])
})
