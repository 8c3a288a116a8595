/**
 * Measures the memory of this process, and collects its garbage.
 */
import { totalmem } from "node:os"
import process from "node:process"
import { getHeapStatistics, setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import { anonymousResidentBytes } from "@effectmq/storage/disk/internal/ResidentMemory"
import { trimAllocator } from "./cLibrary.js"
import type { MemoryProbe } from "./MemoryWatch.js"

/** The memory of Node that is neither heap nor buffers: stacks, compiled code and the young generation. */
const runtimeBytes = 24 * 1024 * 1024

/** The limit of the container, or else the memory of the machine. */
export const machineBytes = (): number => Math.min(totalmem(), process.constrainedMemory?.() || Number.POSITIVE_INFINITY)

export const isInContainer = (): boolean => machineBytes() < totalmem()

type Collector = (options?: { readonly type: "minor" }) => void

/** undefined if another thread has changed the flag at the same moment. */
const findCollector = (): Collector | undefined => {
  const { Bun, gc } = globalThis as { Bun?: { gc(isSynchronous: boolean): void }; gc?: Collector }
  if (Bun !== undefined) return (options) => options ?? Bun.gc(true)
  if (gc !== undefined) return gc
  setFlagsFromString("--expose-gc")
  const exposed = runInNewContext("globalThis.gc") as Collector | undefined
  setFlagsFromString("--no-expose-gc")
  return exposed
}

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

let collector: Collector | undefined

export const processProbe: MemoryProbe = {
  measure: (exactFromBytes) => {
    const { external_memory: bufferBytes, used_heap_size: heapBytes } = getHeapStatistics()
    const usedBytes = runtimeBytes + heapBytes + bufferBytes
    const residentBytes = residentBytesOf(exactFromBytes) ?? usedBytes
    return { usedBytes: Math.min(usedBytes, residentBytes), residentBytes }
  },
  collect: () => {
    collector ??= findCollector()
    collector?.()
    // V8 frees dead buffers in the background, and counts them until the next collection begins.
    collector?.({ type: "minor" })
  },
  trim: trimAllocator,
  nowMs: () => performance.now()
}
