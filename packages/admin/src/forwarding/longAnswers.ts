/**
 * Passes an answer that is large or slow from node to node in parts. A frame between nodes has at most 16 MiB, and a list of a million
 * objects has more and takes seconds.
 *
 * The answering node holds the answer under an id, and the asking node fetches one part after the other. Each call returns within
 * `pollMs`, so the asking node can tell a slow answer from a silent node. Each node holds only one portion of a streamed answer at a time.
 *
 * A long answer keeps its slot for as long as its client reads. A short answer, which is whole in one part, is fetched at once whatever
 * its client does. So an answer that finds no room gets a spare slot, and is refused only if it turns out to be long.
 */
import { randomUUID } from "node:crypto"
import type { AdminAnswerPart, AdminRequest } from "@effectmq/schemas/rpc/AdminRpcs"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Option from "effect/Option"
import { bytesOf, type Portion, unreadMsMax } from "../http/Portion.js"

type FirstReply = typeof AdminRequest.successSchema.Type
type PartWanted = typeof AdminAnswerPart.payloadSchema.Type
type Part = typeof AdminAnswerPart.successSchema.Type

export interface Answered extends Portion {
  readonly status: number
  /** The value of `staleHeader`. */
  readonly stale?: string | undefined
}

export const textOf = ({ body }: Pick<Answered, "body">): string =>
  typeof body === "string" ? body : new TextDecoder().decode(body)

/** The answer must be whole. */
export const asOneReply = ({ next: _, release: __, ...answer }: Answered): FirstReply => ({ ...answer, body: textOf(answer) })

export const partBytes = 1024 * 1024
/** A node has so many slots, and as many spare ones. */
export const heldAnswersMax = 64
/** One answer may be larger if no other is ready, so that every list can be read. */
const heldBytesMax = 256 * 1024 * 1024

/** A call for this position drops the answer. */
const releasePosition = Number.MAX_SAFE_INTEGER

export const overloaded: FirstReply = {
  status: 503,
  body: JSON.stringify({
    error: "NodeUnavailable",
    message: "too many long requests and answers are under way between nodes: try again later"
  })
}

type Encoded = Answered & { readonly body: Uint8Array }

const encoded = (answer: Answered): Encoded => ({ ...answer, body: bytesOf(answer) })

interface Held {
  /** The current portion, or undefined if that has failed. */
  answer: Fiber.Fiber<Encoded | undefined>
  /** The position of that portion in the answer. */
  from: number
  readonly expiry: NodeJS.Timeout
}

const following = (next: Effect.Effect<Portion>, head: Pick<Answered, "stale" | "status">): Effect.Effect<Encoded | undefined> =>
  Effect.catchDefect(
    Effect.map(next, (portion) => encoded({ ...head, ...portion })),
    (defect) => Effect.as(Effect.logError("a long answer for another node failed after it had begun", defect), undefined)
  )

/** A node without protocols asks a broker, which may itself be reading the answer from a third node. */
const releaseWhenReady = (answer: Fiber.Fiber<Portion | undefined>): void =>
  void Effect.runFork(Effect.flatMap(Fiber.join(answer), (ready) => ready?.release ?? Effect.void))

/** Returns the whole answer if it fits into one part, a refusal if it does not, and undefined if it fails. */
const shortOrRefused = (first: Encoded): Effect.Effect<Encoded | undefined> =>
  Effect.gen(function* () {
    const head = { stale: first.stale, status: first.status }
    const bodies: Array<Uint8Array> = []
    let sizeBytes = 0
    let portion: Encoded | undefined = first
    while (portion !== undefined) {
      sizeBytes += portion.body.length
      if (sizeBytes > partBytes) return encoded(overloaded)
      bodies.push(portion.body)
      if (portion.next === undefined) return { ...head, body: Buffer.concat(bodies) }
      portion = yield* following(portion.next, head)
    }
    return undefined
  }).pipe(Effect.ensuring(first.release ?? Effect.void))

export class HeldAnswers {
  private readonly heldById = new Map<string, Held>()
  private readonly spareIds = new Set<string>()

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
      if (ready !== "pending" && ready.next === undefined && ready.body.length <= partBytes) return asOneReply(ready)
      const isFull = this.heldById.size - this.spareIds.size >= heldAnswersMax
      const mayBeShort = ready === "pending" || ready.body.length <= partBytes
      if (isFull && (!mayBeShort || this.spareIds.size >= heldAnswersMax)) {
        releaseWhenReady(answer)
        return overloaded
      }
      const heldAs = randomUUID()
      if (isFull) this.spareIds.add(heldAs)
      else this.bytesById.set(heldAs, 0)
      const admitted = Effect.runFork(Effect.flatMap(Fiber.join(answer), (whole) => this.admit(heldAs, encoded(whole))))
      this.heldById.set(heldAs, { answer: admitted, from: 0, expiry: setTimeout(() => this.drop(heldAs), unreadMsMax).unref() })
      return { status: 202, body: "", heldAs }
    })
  }

  part({ from, heldAs }: PartWanted): Effect.Effect<Part> {
    return Effect.gen({ self: this }, function* () {
      const held = from === releasePosition ? undefined : this.heldById.get(heldAs)
      held?.expiry.refresh()
      const ready = held && (yield* this.polled(held.answer))
      if (ready === "pending") return ready
      if (held === undefined || ready === undefined || from < held.from || !this.heldById.has(heldAs)) {
        this.drop(heldAs)
        return "unknown"
      }
      const { body, next, stale, status } = ready
      const end = held.from + body.length
      const bytes = body.subarray(from - held.from, from - held.from + partBytes)
      if (from + bytes.length >= end) {
        if (next === undefined) this.drop(heldAs)
        else {
          held.from = end
          held.answer = yield* Effect.forkDetach(following(next, { stale, status }))
        }
      }
      return { status, stale, sizeBytes: next === undefined ? end : end + 1, bytes }
    })
  }

  clear(): void {
    for (const heldAs of this.heldById.keys()) this.drop(heldAs)
  }

  /** Returns the answer to hold, which is a refusal if it is long and there is no room. A slow answer's size is known only now. */
  private admit(heldAs: string, answer: Encoded): Effect.Effect<Encoded | undefined> {
    if (this.spareIds.has(heldAs)) return shortOrRefused(answer)
    const heldBytes = [...this.bytesById.values()].reduce((sum, bytes) => sum + bytes, 0)
    if (heldBytes > 0 && heldBytes + answer.body.length > this.bytesMax) return shortOrRefused(answer)
    if (this.bytesById.has(heldAs)) this.bytesById.set(heldAs, answer.body.length)
    return Effect.succeed(answer)
  }

  private polled<A>(answer: Fiber.Fiber<A>): Effect.Effect<A | "pending"> {
    return Effect.map(
      Effect.timeoutOption(Fiber.join(answer), this.pollMs),
      Option.getOrElse(() => "pending" as const)
    )
  }

  private drop(heldAs: string): void {
    const held = this.heldById.get(heldAs)
    if (held === undefined) return
    clearTimeout(held.expiry)
    releaseWhenReady(held.answer)
    this.heldById.delete(heldAs)
    this.bytesById.delete(heldAs)
    this.spareIds.delete(heldAs)
  }
}

/**
 * Completes the first reply with the first part. Succeeds with undefined if the other node no longer holds the answer.
 * If that happens to a later part, or its call fails, `next` dies.
 */
export const fetchedAnswer = <E>(
  { heldAs, ...first }: FirstReply,
  fetchPart: (wanted: PartWanted) => Effect.Effect<Part, E>
): Effect.Effect<Answered | undefined, E> => {
  if (heldAs === undefined) return Effect.succeed(first)
  let isHeld = true
  const drop = Effect.suspend(() => (isHeld ? Effect.ignore(fetchPart({ heldAs, from: releasePosition })) : Effect.void))
  const release = Effect.asVoid(Effect.forkDetach(Effect.interruptible(drop)))
  const fetchFrom = (from: number): Effect.Effect<Answered | undefined, E> =>
    Effect.flatMap(fetchPart({ heldAs, from }), (part) => {
      if (part === "pending") return fetchFrom(from)
      if (part === "unknown") return Effect.succeed(undefined)
      const { bytes, sizeBytes, stale, status } = part
      const end = from + bytes.length
      isHeld = end < sizeBytes
      return Effect.succeed({ status, stale, body: bytes, next: isHeld ? laterFrom(end) : undefined, release })
    })
  const laterFrom = (from: number): Effect.Effect<Portion> =>
    Effect.flatMap(Effect.orDie(Effect.suspend(() => fetchFrom(from))), (portion) =>
      portion === undefined ? Effect.die(new Error("the other node has dropped its answer")) : Effect.succeed(portion)
    )
  return Effect.onInterrupt(fetchFrom(0), () => release)
}
