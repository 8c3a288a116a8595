/**
 * The shares of the few things that exist once in a thread and belong to no node: the pool of frames, the helper threads, and the codecs
 * that run inside pure functions. The server that measures the process sets them, and a helper thread gets its own from its parent.
 */
import type { Budget } from "./MemoryBudget.js"

const parts = ["decoding", "decompression", "freeFrames", "jq"] as const

const unlimited = Number.POSITIVE_INFINITY

const bytes = { decoding: unlimited, decompression: unlimited, freeFrames: unlimited, jq: unlimited }

export const threadShares: Readonly<typeof bytes> = bytes

export const setThreadShares = (given: Partial<typeof bytes>): void => void Object.assign(bytes, given)

export const takeThreadSharesFrom = (budget: Budget): void => {
  for (const part of parts) bytes[part] = budget.of[part].bytesMax
}

/** The young generation of a helper thread, between the least that works well and V8's default. */
export const youngGenerationMebibytes = (): number => Math.min(48, Math.max(3, Math.floor(bytes.decoding / 2 ** 25)))
