/**
 * Wanted keys as data, so that an index on another machine can be asked by them.
 *
 * A pattern is a key in parts with `/` between them. `+` stands for any part, `#` at the end for all that follow, none included: as the
 * filters of MQTT, whose topics are the keys of its messages.
 */
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { batchPasses } from "./shards/BatchTail.js"
import type { ReadOptions } from "./Shard.js"

const matches = (pattern: ReadonlyArray<string>, parts: ReadonlyArray<string>): boolean => {
  for (let at = 0; at < pattern.length; at++) {
    if (pattern[at] === "#" && at === pattern.length - 1) return true
    if (at >= parts.length || (pattern[at] !== "+" && pattern[at] !== parts[at])) return false
  }
  return pattern.length === parts.length
}

/** Whether a key fits one of the patterns. */
export const keyTest = (patterns: ReadonlyArray<string>): ((key: Uint8Array) => boolean) => {
  const exact = new Set(patterns)
  const wild = patterns.filter((pattern) => /[+#]/.test(pattern)).map((pattern) => pattern.split("/"))
  return (key) => {
    const text = Buffer.from(key.buffer, key.byteOffset, key.length).toString()
    if (exact.has(text)) return true
    if (wild.length === 0) return false
    const parts = text.split("/")
    return wild.some((pattern) => matches(pattern, parts))
  }
}

/** Whether any key of the batch passes the filter. Without a filter, all batches pass. */
export const batchTest = (keyFilter: ReadOptions["keyFilter"]): ((batch: Uint8Array) => boolean) => {
  if (keyFilter === undefined) return () => true
  const cursor = new RecordCursor()
  return (batch) => batchPasses(batch, keyFilter, cursor)
}

/** Converts `keyPatterns` to a `keyFilter`, for engines that test the keys themselves. */
export const withKeyTest = (options: ReadOptions): ReadOptions =>
  options.keyPatterns === undefined || options.keyFilter !== undefined
    ? options
    : { bytesMax: options.bytesMax, keyFilter: keyTest(options.keyPatterns) }
