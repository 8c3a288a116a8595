import { Worker } from "node:worker_threads"
import { emptyCaches } from "@effectmq/runtime/caches/ProcessCaches"
import { Budget, noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { takeThreadSharesFrom } from "@effectmq/runtime/memory/threadShares"
import * as Effect from "effect/Effect"
import { afterEach, expect, it, vi } from "vitest"
import { inThread } from "../src/inspection/inThread.js"

const mebibyte = 2 ** 20

const terminate = vi.spyOn(Worker.prototype, "terminate")

const avro = (count: number) => {
  const fields = Array.from({ length: count }, (_, at) => ({ name: `f${at}`, type: "int", default: 0 }))
  return {
    type: "AVRO" as const,
    schema: JSON.stringify({ type: "record", name: "Wide", fields }),
    dependencies: []
  }
}

afterEach(() => {
  emptyCaches()
  terminate.mockClear()
  takeThreadSharesFrom(noBudget)
})

it("emptying the caches ends an idle thread, and does not disturb a call", async () => {
  await Effect.runPromise(inThread("verify", avro(1)))
  const { postMessage } = Worker.prototype
  vi.spyOn(Worker.prototype, "postMessage").mockImplementationOnce(function (this: Worker, message) {
    postMessage.call(this, message)
    emptyCaches()
  })
  const call = Effect.runPromise(inThread("describe", avro(2), false))
  expect((await call).text.schema).toContain("f1")
  expect(terminate).not.toHaveBeenCalled()
  emptyCaches()
  expect(terminate).toHaveBeenCalledOnce()
})

it("a small node compares many schemas of the largest size, and keeps no thread that has grown", async () => {
  takeThreadSharesFrom(new Budget({ workingBytes: 80 * mebibyte }))
  for (let count = 5500; count < 5510; count++) {
    const earlier = [{ version: 1, source: avro(count) }]
    const comparing = { earlier, compatibility: "BACKWARD" as const, isStrict: true, stepsBefore: 0 }
    expect((await Effect.runPromise(inThread("compare", avro(count + 1), comparing))).problems).toEqual([])
  }
  expect(terminate).toHaveBeenCalled()
})

it.each([
  ["many values", { type: "JSON" as const, schema: "{}" }, Buffer.from(`[${"{},".repeat(1_300_000)}{}]`)],
  [
    "a long text",
    {
      type: "AVRO" as const,
      schema: JSON.stringify({ type: "array", items: { type: "enum", name: "E", symbols: ["s".repeat(400)] } })
    },
    // A block of 130,000 items, each the first symbol, and the end of the array.
    Buffer.concat([Buffer.from([0xa0, 0xef, 0x0f]), Buffer.alloc(130_001)])
  ]
])("a small node refuses to show a record that becomes %s, and takes the next call", async (_, schema, payload) => {
  takeThreadSharesFrom(new Budget({ workingBytes: 80 * mebibyte }))
  const shown = inThread("show", { ...schema, dependencies: [] }, payload, 0, false, undefined)
  expect(JSON.stringify(await Effect.runPromise(Effect.catch(shown, Effect.succeed))).slice(0, 500)).toContain("node.memoryBytes")
  await Effect.runPromise(inThread("verify", avro(1)))
})

it("a small node refuses a short record that stands for millions of objects", async () => {
  takeThreadSharesFrom(new Budget({ workingBytes: 80 * mebibyte }))
  const empty = { type: "record", name: "Empty", fields: [] }
  const fields = [
    { name: "padding", type: { type: "fixed", name: "Padding", size: 200_000 } },
    { name: "items", type: { type: "array", items: empty } }
  ]
  const source = { type: "AVRO" as const, schema: JSON.stringify({ type: "record", name: "Many", fields }), dependencies: [] }
  // A block of 2^20 items, and the end of the array.
  const payload = Buffer.concat([Buffer.alloc(200_000), Buffer.from([0x80, 0x80, 0x80, 0x01, 0])])
  const shown = await Effect.runPromise(inThread("show", source, payload, 0, false, undefined))
  expect(JSON.stringify(shown).slice(0, 500)).toContain("too many values")
})
