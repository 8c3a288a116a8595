/**
 * Handles a watched answer as bytes, one slice at a time. A list of a million objects has over 100 MiB, and to decode it as one string
 * would stop the process for hundreds of milliseconds.
 */
import { inSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import { portionBytes } from "../http/Portion.js"

/** The members of `Watches.Answer`. */
interface JsonAnswer {
  readonly status: number
  readonly text: string
  readonly bytes?: Uint8Array
}

const asBuffer = ({ buffer, byteOffset, length }: Uint8Array): Buffer => Buffer.from(buffer, byteOffset, length)

export const answerOfBytes = (status: number, bytes: Uint8Array): JsonAnswer => ({
  status,
  bytes,
  get text() {
    return asBuffer(bytes).toString()
  }
})

export const bytesOfAnswer = (answer: JsonAnswer): Buffer =>
  answer.bytes === undefined ? Buffer.from(answer.text) : asBuffer(answer.bytes)

function* areEqual(left: Buffer, right: Buffer): Generator<void, boolean> {
  if (left.length !== right.length) return false
  for (let at = 0; at < left.length; at += portionBytes) {
    if (!left.subarray(at, at + portionBytes).equals(right.subarray(at, at + portionBytes))) return false
    yield
  }
  return true
}

export const isSameAnswer = (left: JsonAnswer, right: JsonAnswer): Effect.Effect<boolean> =>
  left.status === right.status
    ? inSteps("admin.answer-bytes", () => areEqual(bytesOfAnswer(left), bytesOfAnswer(right)))
    : Effect.succeed(false)

/** Yields the bytes without their line breaks, in slices of at most `portionBytes`. A slice may end within a character. */
export function* unbrokenSlicesOf(bytes: Buffer): Generator<Buffer> {
  for (let at = 0; at < bytes.length; at += portionBytes) {
    const slice = bytes.subarray(at, at + portionBytes)
    let start = 0
    for (let end = slice.indexOf(0x0a); end >= 0; end = slice.indexOf(0x0a, start)) {
      yield slice.subarray(start, end)
      start = end + 1
    }
    yield slice.subarray(start)
  }
}
