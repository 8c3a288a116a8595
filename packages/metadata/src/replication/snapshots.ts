/**
 * Writing and reading the image as chunks in slices, so that everything else goes on meanwhile.
 */
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import * as Effect from "effect/Effect"
import type * as Result from "effect/Result"
import { type SnapshotContent, SnapshotReader, writeSnapshot } from "../core/log/SnapshotFormat.js"

/** Of the image as it is when this is called. */
export const writeContent = (content: SnapshotContent, bytesMax: number): Effect.Effect<ReadonlyArray<Uint8Array>> =>
  Effect.gen(function* () {
    const chunks: Array<Uint8Array> = []
    for (const chunk of writeSnapshot(content, bytesMax)) {
      if (chunk === undefined) yield* nextTurnOf("metadata.snapshots")
      else chunks.push(chunk)
    }
    return chunks
  })

export const readContent = (chunks: ReadonlyArray<Uint8Array>): Effect.Effect<Result.Result<SnapshotContent, string>> =>
  Effect.gen(function* () {
    const reader = new SnapshotReader()
    for (const chunk of chunks) {
      for (const _ of reader.read(chunk)) yield* nextTurnOf("metadata.snapshots")
    }
    return reader.end()
  })
