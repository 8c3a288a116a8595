/**
 * The estimated memory of a process's major parts, in bytes.
 */
import * as Schema from "effect/Schema"

export const memoryParts = ["connections", "sessions", "queues", "partitions", "caches", "metadata"] as const
export type MemoryPart = (typeof memoryParts)[number]

/** The gauge that has a series for each part, with the label `part`. */
export const memoryGauge = "effectmq_memory_bytes"

export const MemoryByPart = Schema.Record(Schema.Literals(memoryParts), Schema.Number)
export type MemoryByPart = typeof MemoryByPart.Type

export const memoryByPart = (bytesOf: (part: MemoryPart) => number | undefined): MemoryByPart =>
  Object.fromEntries(memoryParts.map((part) => [part, bytesOf(part) ?? 0])) as MemoryByPart
