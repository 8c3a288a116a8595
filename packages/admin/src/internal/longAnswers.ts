/**
 * Passes an answer that is large or slow from node to node in parts. A frame between nodes has at most 16 MiB, and a list of a million
 * objects has more and takes seconds.
 *
 * The answering node holds the answer under an id, and the asking node fetches one part after the other. Each call returns within
 * `pollMs`, so the asking node can tell a slow answer from a silent node.
 */
import { randomUUID } from "node:crypto"
import * as Timeouts from "@effectmq/schemas/limits/Timeouts"
import type { AdminAnswerPart, AdminRequest } from "@effectmq/schemas/rpc/AdminRpcs"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Option from "effect/Option"

type FirstReply = typeof AdminRequest.successSchema.Type
type PartWanted = typeof AdminAnswerPart.payloadSchema.Type
type Part = typeof AdminAnswerPart.successSchema.Type

export interface Answered {
  readonly status: number
  readonly body: string | Uint8Array
  /** The value of `staleHeader`. */
  readonly stale?: string | undefined
}

export const textOf = ({ body }: Pick<Answered, "body">): string =>
  typeof body === "string" ? body : new TextDecoder().decode(body)

export const asOneReply = (answer: Answered): FirstReply => ({ ...answer, body: textOf(answer) })

export const partBytes = 1024 * 1024
export const heldAnswersMax = 64
/** One answer may be larger if no other is ready, so that every list can be read. */
const heldBytesMax = 256 * 1024 * 1024
/** An answer is dropped if no part of it is fetched for so long. */
const heldMsMax = 30_000

export const overloaded: FirstReply = {
  status: 503,
  body: JSON.stringify({
    error: "NodeUnavailable",
    message: "too many long requests and answers are under way between nodes: try again later"
  })
}

type Encoded = Answered & { readonly body: Uint8Array }

const encoded = ({ body, ...rest }: Answered): Encoded => ({ ...rest, body: typeof body === "string" ? Buffer.from(body) : body })

interface Held {
  readonly answer: Fiber.Fiber<Encoded>
  readonly expiry: NodeJS.Timeout
}

export class HeldAnswers {
  private readonly heldById = new Map<string, Held>()

  /** The size of an answer is 0 until it is ready. */
  private readonly bytesById = new Map<string, number>()

  constructor(
    private readonly pollMs = 3000,
    private readonly bytesMax = heldBytesMax
  ) {}

  get size(): number {
    return this.heldById.size
  }

  firstReply(answer: Fiber.Fiber<Answered>): Effect.Effect<FirstReply> {
    return Effect.map(this.polled(answer), (ready) => {
      if (ready !== undefined && ready.body.length <= partBytes) return asOneReply(ready)
      if (this.heldById.size >= heldAnswersMax) return overloaded
      const heldAs = randomUUID()
      this.bytesById.set(heldAs, 0)
      const admitted = Effect.runFork(Effect.map(Fiber.join(answer), (whole) => this.admit(heldAs, encoded(whole))))
      this.heldById.set(heldAs, { answer: admitted, expiry: setTimeout(() => this.drop(heldAs), heldMsMax).unref() })
      return { status: 202, body: "", heldAs }
    })
  }

  part({ from, heldAs }: PartWanted): Effect.Effect<Part> {
    return Effect.suspend((): Effect.Effect<Part> => {
      const held = this.heldById.get(heldAs)
      if (held === undefined) return Effect.succeed("unknown")
      held.expiry.refresh()
      return Effect.map(this.polled(held.answer), (ready) => {
        if (ready === undefined) return "pending"
        const { body: whole, stale, status } = ready
        if (from + partBytes >= whole.length) this.drop(heldAs)
        return { status, stale, sizeBytes: whole.length, bytes: whole.subarray(from, from + partBytes) }
      })
    })
  }

  clear(): void {
    for (const heldAs of this.heldById.keys()) this.drop(heldAs)
  }

  /** Returns the answer to hold, which is a refusal if there is no room. A slow answer's size is known only now. */
  private admit(heldAs: string, answer: Encoded): Encoded {
    const heldBytes = [...this.bytesById.values()].reduce((sum, bytes) => sum + bytes, 0)
    if (heldBytes > 0 && heldBytes + answer.body.length > this.bytesMax) return encoded(overloaded)
    if (this.bytesById.has(heldAs)) this.bytesById.set(heldAs, answer.body.length)
    return answer
  }

  private polled<A>(answer: Fiber.Fiber<A>): Effect.Effect<A | undefined> {
    return Effect.map(Timeouts.timeoutOption(Fiber.join(answer), this.pollMs), Option.getOrUndefined)
  }

  private drop(heldAs: string): void {
    clearTimeout(this.heldById.get(heldAs)?.expiry)
    this.heldById.delete(heldAs)
    this.bytesById.delete(heldAs)
  }
}

/** Completes the first reply. Succeeds with undefined if the other node no longer holds the answer. */
export const wholeAnswer = <E>(
  { heldAs, ...first }: FirstReply,
  fetchPart: (wanted: PartWanted) => Effect.Effect<Part, E>
): Effect.Effect<Answered | undefined, E> =>
  Effect.gen(function* () {
    if (heldAs === undefined) return first
    let body: Buffer | undefined
    for (let from = 0; ; ) {
      const part = yield* fetchPart({ heldAs, from })
      if (part === "unknown") return undefined
      if (part === "pending") continue
      body ??= Buffer.allocUnsafe(part.sizeBytes)
      body.set(part.bytes, from)
      from += part.bytes.length
      if (from === body.length) return { status: part.status, stale: part.stale, body }
    }
  })
