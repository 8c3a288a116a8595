/**
 * One request from its beginning to its answer.
 */
import type { Call } from "../requests/Api.js"
import type { AnswerListener, PendingAnswer } from "../requests/PendingAnswer.js"
import type { ServedApi } from "./ServerContext.js"
import type { Client, Session } from "../sessions/Session.js"

export interface ExchangeHost extends Pick<Call, "log"> {
  readonly session: Session
  /** An exchange of this host has its answer. */
  answered(): void
  /** Begins the requests that can begin. */
  advance(): void
}

export class Exchange implements Call, AnswerListener<unknown> {
  isAnswered = false
  /** undefined: the request gets none. */
  answer: unknown = undefined
  /** Stops the Effect that makes the answer. */
  stop: (() => void) | undefined = undefined
  /** What the request counts in the memory budget until it is answered. */
  heldBytes = 0
  private pending: PendingAnswer<unknown> | undefined = undefined

  constructor(
    private readonly host: ExchangeHost,
    readonly served: ServedApi,
    readonly version: number,
    readonly correlationId: number,
    readonly clientId: string
  ) {}

  /** Another request of the same API may begin. */
  get isOverlapping(): boolean {
    return this.served.options.overlaps === true && this.pending?.isBlocking === false
  }

  get session(): Session {
    return this.host.session
  }

  get client(): Client {
    const { client } = this.host.session
    if (client === undefined) throw new Error("a request before the login has no client")
    return client
  }

  log(...line: Parameters<Call["log"]>): void {
    this.host.log(...line)
  }

  follow(pending: PendingAnswer<unknown>): void {
    this.pending = pending
    pending.listen(this)
  }

  answered(answer: unknown): void {
    this.isAnswered = true
    this.answer = answer
    this.host.answered()
  }

  unblocked(): void {
    this.host.advance()
  }

  /** Nobody waits for the answer any more. */
  cancel(): void {
    this.stop?.()
    this.pending?.cancel()
  }
}
