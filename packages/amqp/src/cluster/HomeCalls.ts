/**
 * A mirror's requests to its home. They wait while the home is away, and a call without an answer is repeated at the next home.
 */
import type { Time } from "@effectmq/runtime/clock/Time"
import type { Wire } from "@effectmq/queues/links/Wire"
import type { FromHome, FromMirror, MirrorCall } from "@effectmq/schemas/rpc/HostLink"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import type { AmqpError } from "../codec/ReplyCode.js"
import type { Done } from "../hosts/HostPorts.js"

/** Calls fail once the home has been away for this long. */
const patienceMs = 60_000
/** The limit on direct replies that wait for a home, or at the home for a mirror. */
export const waitingRepliesBytesMax = 16 * 1024 * 1024

export const waitingBytesOf = (message: AmqpMessage): number => message.sizeBytes + 512

interface Request {
  readonly sent: FromMirror
  readonly message?: AmqpMessage | undefined
  /** Absent if the home sends no answer. */
  readonly done?: Done
  readonly isPatient?: boolean
}

export class HomeCalls {
  private wire: Wire<FromMirror, FromHome> | undefined
  /** In the order in which they were made. */
  private readonly requestsByNumber = new Map<number, Request>()
  private lastNumber = 0
  private waitingBytes = 0
  private state: "usual" | "overdue" | "ended" = "usual"
  private stopTimer: (() => void) | undefined

  constructor(
    private readonly time: Time,
    private readonly unavailable: () => AmqpError
  ) {}

  /** A patient call waits for as long as the mirror exists, because no client would hear of its failure. */
  call(call: MirrorCall, done: Done, message?: AmqpMessage, isPatient = false): void {
    if (this.state === "ended" || (this.state === "overdue" && !isPatient)) return done(this.unavailable())
    const sent = { ...call, call: ++this.lastNumber }
    this.requestsByNumber.set(sent.call, { sent, message: message?.compact(), done, isPatient })
    this.wire?.control(sent, message)
  }

  answered(call: number, error: AmqpError | undefined): void {
    const request = this.requestsByNumber.get(call)
    this.requestsByNumber.delete(call)
    request?.done?.(error)
  }

  /** Sends a request that has no answer. */
  notify(sent: FromMirror, message?: AmqpMessage): void {
    if (this.wire !== undefined) this.wire.control(sent, message)
    else if (this.state !== "ended") this.requestsByNumber.set(++this.lastNumber, { sent, message: message?.compact() })
  }

  /** The same for a message that is promised at most once. Returns false if there is no room for it. */
  offer(sent: FromMirror, message: AmqpMessage): boolean {
    if (this.wire?.isSaturated ?? this.waitingBytes > waitingRepliesBytesMax) return false
    if (this.wire === undefined) this.waitingBytes += waitingBytesOf(message)
    this.notify(sent, message)
    return true
  }

  pause(): void {
    if (this.wire === undefined) return
    this.wire = undefined
    this.stopTimer = this.time.after(patienceMs, () => this.fail("overdue"))
  }

  resume(wire: Wire<FromMirror, FromHome>): void {
    this.stopTimer?.()
    this.wire = wire
    this.state = "usual"
    this.waitingBytes = 0
    for (const [number, { done, message, sent }] of this.requestsByNumber) {
      wire.control(sent, message)
      if (done === undefined) this.requestsByNumber.delete(number)
    }
  }

  end(): void {
    this.stopTimer?.()
    this.wire = undefined
    this.fail("ended")
  }

  private fail(state: "overdue" | "ended"): void {
    this.state = state
    for (const [number, { isPatient }] of this.requestsByNumber)
      if (state === "ended" || isPatient === false) this.answered(number, this.unavailable())
  }
}
