import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import { expect, it, onTestFinished, vi } from "vitest"
import { repackBatch, unpackRecords } from "../src/DecompressBatch.js"
import { batchOf } from "./Support.js"

it("reports the garbage of a decompression that gives up at its limit", async () => {
  const plain = batchOf([{ key: "k", value: "v".repeat(200_000) }])
  const packed = await repackBatch(plain, unpackRecords(plain, 0) as Buffer, "gzip")
  const allocated = vi.spyOn(processMemory, "allocated")
  onTestFinished(() => allocated.mockRestore())
  expect(unpackRecords(packed, 100_000)).toBeUndefined()
  expect(allocated).toHaveBeenCalledWith(100_000)
})
