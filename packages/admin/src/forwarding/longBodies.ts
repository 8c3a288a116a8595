/**
 * Passes the body of a request from node to node in parts, if it does not fit into a frame. The answering node gathers the parts under an
 * id, and the request then names that id.
 */
import { randomUUID } from "node:crypto"
import type { AdminRequest } from "@effectmq/schemas/rpc/AdminRpcs"
import * as Effect from "effect/Effect"
import { type AdminCallerService, mayAs } from "../AdminCaller.js"
import { publishBytesMax } from "../http/AdminRequest.js"
import { type Answered, overloaded, partBytes } from "./longAnswers.js"

type Request = Pick<typeof AdminRequest.payloadSchema.Type, "method" | "url" | "body" | "bodyPart">

/** A body up to this size travels with its request, so only an import needs parts. */
export const wholeBodyBytesMax = publishBytesMax
export const gatheredBytesMax = 128 * 1024 * 1024
const gatheredBodiesMax = 16
/** A body is dropped if no part of it arrives for so long. */
const gatheredMsMax = 30_000

const taken: Answered = { status: 204, body: "" }

/** The home checks the role only after the last part. Other callers must not be able to fill its room for bodies before that. */
export const mayImport = (caller: AdminCallerService): boolean => mayAs(caller, "administrator") && caller.tenant === undefined

interface Gathered {
  text: string
  sizeBytes: number
  readonly expiry: NodeJS.Timeout
}

export class GatheredBodies {
  private readonly gatheredById = new Map<string, Gathered>()

  constructor(private readonly bytesMax = gatheredBytesMax) {}

  /** Keeps a part, or has `answer` carry out a request whose body is complete. */
  receive<R extends Request>(request: R, answer: (request: R) => Effect.Effect<Answered>): Effect.Effect<Answered> {
    const { body, bodyPart } = request
    if (bodyPart === undefined) return answer(request)
    const { from, id, isLast } = bodyPart
    const text = this.append(id, from, body)
    if (text === undefined || isLast) this.drop(id)
    if (text === undefined) return Effect.succeed(overloaded)
    return isLast ? answer({ ...request, body: text }) : Effect.succeed(taken)
  }

  clear(): void {
    for (const id of this.gatheredById.keys()) this.drop(id)
  }

  /** Returns the body so far; undefined if there is no room, or if its earlier parts have expired. */
  private append(id: string, from: number, part: string): string | undefined {
    const { gatheredById } = this
    if (from === 0 && !gatheredById.has(id) && gatheredById.size < gatheredBodiesMax)
      gatheredById.set(id, { text: "", sizeBytes: 0, expiry: setTimeout(() => this.drop(id), gatheredMsMax).unref() })
    const gathered = gatheredById.get(id)
    if (gathered?.text.length !== from) return undefined
    gathered.expiry.refresh()
    gathered.text += part
    gathered.sizeBytes += Buffer.byteLength(part)
    const totalBytes = [...gatheredById.values()].reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
    return totalBytes > this.bytesMax ? undefined : gathered.text
  }

  private drop(id: string): void {
    clearTimeout(this.gatheredById.get(id)?.expiry)
    this.gatheredById.delete(id)
  }
}

/** A part does not end between the two halves of a surrogate pair. */
const endOfPart = (body: string, from: number): number =>
  from + partBytes + ((body.codePointAt(from + partBytes - 1) ?? 0) > 0xffff ? 1 : 0)

/** The last part travels with the request itself. If the other node refuses an earlier part, that refusal is the answer. */
export const sendInParts = <R extends Request, E>(
  request: R,
  send: (request: R) => Effect.Effect<Answered | undefined, E>
): Effect.Effect<Answered | undefined, E> =>
  Effect.gen(function* () {
    const [{ body }, id] = [request, randomUUID()]
    for (let from = 0; ; from = endOfPart(body, from)) {
      const end = endOfPart(body, from)
      const part = { ...request, body: body.slice(from, end), bodyPart: { id, from, isLast: end >= body.length } }
      const answer = yield* send(part)
      if (part.bodyPart.isLast || answer?.status !== taken.status) return answer
    }
  })
