import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import * as fc from "fast-check"
import { expect, it, onTestFinished, vi } from "vitest"

const batchOf = (builder: RecordBatchBuilder, sizes: ReadonlyArray<number>, fill = 0): Buffer => {
  for (const size of sizes) builder.append(1, undefined, Buffer.alloc(size, fill))
  return builder.finish()
}

it.each([[[[500_000], [300_000]]], [[Array(600).fill(1000)]], [[[100], [100], [100]]]])(
  "an idle builder keeps no slab (%#)",
  async (batches) => {
    const slabs: Array<WeakRef<ArrayBufferLike>> = []
    const allocate = Buffer.allocUnsafeSlow
    onTestFinished(() => void (Buffer.allocUnsafeSlow = allocate))
    // A spy would keep the results.
    Buffer.allocUnsafeSlow = (size) => {
      const slab = allocate(size)
      slabs.push(new WeakRef(slab.buffer))
      return slab
    }
    const builder = new RecordBatchBuilder()
    for (const sizes of batches) batchOf(builder, sizes)
    await new Promise((resolve) => setImmediate(resolve))
    setFlagsFromString("--expose-gc")
    runInNewContext("gc")()
    expect(slabs.length).toBeGreaterThan(0)
    expect(slabs.filter((slab) => slab.deref() !== undefined)).toHaveLength(0)
    expect(batchOf(builder, [10])).toEqual(batchOf(new RecordBatchBuilder(), [10]))
  }
)

it("a busy builder uses its slab again", () => {
  const allocate = vi.spyOn(Buffer, "allocUnsafeSlow")
  onTestFinished(() => allocate.mockRestore())
  const builder = new RecordBatchBuilder()
  allocate.mockClear()
  for (let count = 0; count < 100; count++) batchOf(builder, [100])
  expect(allocate).toHaveBeenCalledTimes(2)
})

it("later batches and cleared records never change a finished batch", async () => {
  const step = fc.record({ sizes: fc.array(fc.nat(400), { minLength: 1, maxLength: 4 }), isCleared: fc.boolean() })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 20 }), (steps) => {
      const builder = new RecordBatchBuilder({ sizeBytes: 256 })
      const batches = steps.map(({ isCleared, sizes }, at) => {
        if (isCleared) builder.append(1, "key", Buffer.alloc(200, 255))
        builder.clear()
        return batchOf(builder, sizes, at)
      })
      const expected = steps.map(({ sizes }, at) => batchOf(new RecordBatchBuilder(), sizes, at))
      expect(Buffer.concat(batches).equals(Buffer.concat(expected))).toBe(true)
    }),
    { seed: 1 }
  )
})
