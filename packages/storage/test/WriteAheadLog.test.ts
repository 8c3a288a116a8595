import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { SimulatedDisk } from "@effectmq/storage/SimulatedDisk"
import { expect, it } from "vitest"
import { fileLayer, plainOptions, seeded, start } from "./Support.js"

it("writes a backlog of small batches in several turns, in order", async () => {
  const running = await start(fileLayer(new SimulatedDisk(seeded(1)), { walFileBytes: 4 << 20, groupBytesMax: 256 << 10 }))
  const shard = await running.open("a", { ...plainOptions, durability: "os" })
  const builder = new RecordBatchBuilder()
  const count = 20_000
  const offsets: Array<number> = []
  /** Answers that came without a return to the event loop between them. */
  const stretches: Array<number> = []
  let stretch = 0
  await new Promise<void>((resolve) => {
    for (let index = 0; index < count; index++) {
      builder.append(1, undefined, Buffer.from("x"))
      shard.append(builder.finish(), (_, offset) => {
        if (stretch++ === 0)
          queueMicrotask(() => {
            stretches.push(stretch)
            stretch = 0
          })
        if (offsets.push(offset) === count) resolve()
      })
    }
  })
  await running.close()
  expect(offsets.every((offset, index) => offset === index)).toBe(true)
  expect(Math.max(...stretches)).toBe(8192)
})
