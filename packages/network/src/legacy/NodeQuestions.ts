/**
 * How nodes of release 0.5 asked each other: JSON in frames on a channel of their own, answered in any order. It remains for programs
 * that import it. The broker uses `NodeRpc`.
 *
 * Invariants
 * - Every question ends in one call of `done`: with an answer, or with undefined where the other node is not reached, has ended the link or
 *   has too much to answer.
 * - Questions to one node arrive in their order.
 */
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import { DialedLink, type RunFork } from "../nodes/DialedLink.js"
import type { NodeLink, NodeLinkHandler, NodeTarget, NodeTransportService } from "../nodes/NodeTransport.js"

/** A value of JSON; undefined is no answer. */
export type Word = NonNullable<unknown>

/** Answers once, at once or later. */
export type QuestionHandler = (question: Word, fromNodeId: number, answer: (word: Word) => void) => void

/** Unanswered, of one node. */
const questionsMax = 100_000

type Numbered = readonly [number: number, word: Word]

const read = (frame: Uint8Array): Numbered | undefined => {
  try {
    const value: unknown = JSON.parse(Buffer.from(frame.buffer, frame.byteOffset, frame.byteLength).toString())
    if (!Array.isArray(value) || !Number.isSafeInteger(value[0]) || value[1] === undefined || value[1] === null) return undefined
    return [value[0] as number, value[1] as Word]
  } catch {
    return undefined
  }
}

const frameOf = (numbered: Numbered): Buffer => Buffer.from(JSON.stringify(numbered))

/** The questions of this node to another one. */
class Asked implements NodeLinkHandler {
  readonly link: DialedLink
  private number = 0
  private readonly doneByNumber = new Map<number, (answer: Word | undefined) => void>()

  constructor(transport: NodeTransportService, target: NodeTarget, channel: string, run: RunFork) {
    this.link = new DialedLink(transport, target, channel, this, run)
  }

  ask(question: Word, done: (answer: Word | undefined) => void): void {
    if (this.link.isEnded || this.link.saturated || this.doneByNumber.size >= questionsMax) return done(undefined)
    const number = ++this.number
    this.doneByNumber.set(number, done)
    this.link.send(frameOf([number, question]))
  }

  onFrame(frame: Uint8Array): void {
    const answer = read(frame)
    if (answer === undefined) return this.link.close("an answer that cannot be read")
    const done = this.doneByNumber.get(answer[0])
    this.doneByNumber.delete(answer[0])
    done?.(answer[1])
  }

  onClose(): void {
    const left = [...this.doneByNumber.values()]
    this.doneByNumber.clear()
    for (const done of left) done(undefined)
  }
}

const answering = (link: NodeLink, handler: QuestionHandler): NodeLinkHandler => {
  let isOver = false
  return {
    onFrame: (frame) => {
      const question = read(frame)
      if (question === undefined) return link.close("a question that cannot be read")
      handler(question[1], link.peerNodeId, (word) => {
        if (!isOver) link.send(frameOf([question[0], word]))
      })
    },
    onClose: () => {
      isOver = true
    }
  }
}

export interface NodeQuestions {
  /** This node may be asked too: its handler is called at once. */
  ask(target: NodeTarget, question: Word, done: (answer: Word | undefined) => void): void
}

/** Answers those of other nodes too, until the scope closes. */
export const make = (
  transport: NodeTransportService,
  channel: string,
  handler: QuestionHandler
): Effect.Effect<NodeQuestions, never, Scope> =>
  Effect.gen(function* () {
    const run = Effect.runForkWith(yield* Effect.context<never>())
    const askedByNode = new Map<number, Asked>()
    yield* transport.accept(channel, (link) => answering(link, handler))
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        for (const { link } of askedByNode.values()) link.close("the node stops")
      })
    )
    return {
      ask: (target, question, done) => {
        if (target.nodeId === transport.nodeId) return handler(question, target.nodeId, done)
        let asked = askedByNode.get(target.nodeId)
        if (asked === undefined || asked.link.isEnded || asked.link.target.address !== target.address) {
          asked?.link.close("the other node has moved")
          asked = new Asked(transport, target, channel, run)
          askedByNode.set(target.nodeId, asked)
        }
        asked.ask(question, done)
      }
    }
  })
