/**
 * Measures the memory of this process.
 */

import process from "node:process"
import { getHeapStatistics } from "node:v8"
import { anonymousResidentBytes } from "@effectmq/storage/disk/ResidentMemory"
import { trimAllocator } from "./cLibrary.js"
import { collectGarbage } from "./collectGarbage.js"
import type { MemoryProbe } from "./MemoryWatch.js"

/** The memory of Node that is neither heap nor buffers: stacks, compiled code and the young generation. */
const runtimeBytes = 24 * 1024 * 1024

/** undefined if the process has no file descriptor left to read it with. */
const residentBytesOf = (exactFromBytes: number): number | undefined => {
  try {
    const bytes = process.memoryUsage.rss()
    // The system can drop the pages of the program's files, so they do not count.
    return bytes < exactFromBytes ? bytes : (anonymousResidentBytes() ?? bytes)
  } catch {
    return undefined
  }
}

export const processProbe: MemoryProbe = {
  measure: (exactFromBytes) => {
    const { external_memory: bufferBytes, used_heap_size: heapBytes } = getHeapStatistics()
    const usedBytes = runtimeBytes + heapBytes + bufferBytes
    const residentBytes = residentBytesOf(exactFromBytes) ?? usedBytes
    return { usedBytes: Math.min(usedBytes, residentBytes), residentBytes }
  },
  collect: collectGarbage,
  trim: trimAllocator,
  nowMs: () => performance.now()
}
