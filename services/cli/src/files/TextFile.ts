/**
 * Files that people bring from other brokers. PowerShell's `>` writes UTF-16 with a byte-order mark; other encodings cannot be told apart.
 */
import * as Effect from "effect/Effect"
import { type CliFailure, usage } from "../CliFailure.js"

export const textOf = (path: string, bytes: Uint8Array): Effect.Effect<string, CliFailure> => {
  const mark = Buffer.from(bytes.subarray(0, 2)).toString("hex")
  const encoding = mark === "fffe" ? "utf-16le" : mark === "feff" ? "utf-16be" : "utf-8"
  const refusal = () => usage(`${path} is not written in UTF-8: save it as UTF-8`)
  return Effect.try({ try: () => new TextDecoder(encoding, { fatal: true }).decode(bytes), catch: refusal }).pipe(
    Effect.filterOrFail((text) => !text.includes("\0"), refusal)
  )
}
