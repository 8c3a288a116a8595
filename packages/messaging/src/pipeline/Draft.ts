/**
 * A message while it passes the pipeline: what came, and the changes so far. A protocol says how its own form is read, checked and written.
 */
import { parseTraceparent, type SpanContext, traceparentName } from "@effectmq/metrics/tracing/core/Traceparent"
import { isReservedHeader, settableHeaders } from "@effectmq/schemas/record/Headers"
import type { RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import type { MessageChange, MessageReach, MessageView } from "../Interceptor.js"
import { headerBytes } from "../messages/MessageHeaders.js"

export interface Refusal {
  /** `too-large`: after a change. `failed`: an interceptor threw. */
  readonly code: "invalid" | "denied" | "too-large" | "failed"
  readonly reason: string
  /** For the log, if `reason` can quote the message. */
  readonly summary?: string | undefined
  /** Set where an interceptor has diverted it: the protocol calls this, and acknowledges when it resolves. It never throws. */
  readonly divert?: () => Promise<unknown>
}

export type HeaderChanges = ReadonlyMap<string, RecordHeader["value"]>

/** Storage may read it later, and the interceptor may use its buffer again. */
const owned = (value: string | Uint8Array): Buffer => (typeof value === "string" ? Buffer.from(value) : Buffer.from(value))

export const changedHeaders = (headers: ReadonlyArray<RecordHeader>, changes: HeaderChanges): ReadonlyArray<RecordHeader> => [
  ...headers.filter(({ name }) => !changes.has(name)),
  ...Array.from(changes, ([name, value]) => ({ name, value })).filter(({ value }) => value !== undefined)
]

export abstract class Draft implements MessageView {
  refusal: Refusal | undefined = undefined
  protected newKey: Buffer | undefined = undefined
  protected newPayload: Buffer | undefined = undefined
  protected newHeaders: Map<string, RecordHeader["value"]> | undefined = undefined
  private decodedHeaders: ReadonlyArray<RecordHeader> | undefined = undefined

  protected abstract readKey(): Buffer | undefined
  protected abstract readPayload(): Buffer | undefined
  protected abstract readHeaders(): ReadonlyArray<RecordHeader>
  abstract get topic(): string
  /** Of a changed message: why its publisher could not have sent it like this. */
  abstract check(): Refusal | undefined

  get key(): Buffer | undefined {
    return this.newKey ?? this.readKey()
  }

  get payload(): Buffer | undefined {
    return this.newPayload ?? this.readPayload()
  }

  get headers(): ReadonlyArray<RecordHeader> {
    this.decodedHeaders ??= this.readHeaders()
    return this.newHeaders === undefined ? this.decodedHeaders : changedHeaders(this.decodedHeaders, this.newHeaders)
  }

  get isChanged(): boolean {
    return this.newKey !== undefined || this.newPayload !== undefined || this.newHeaders !== undefined
  }

  get isTombstone(): boolean {
    return this.payload === undefined
  }

  reach(): MessageReach | undefined {
    return undefined
  }

  header(name: string): string | undefined {
    const value = this.headers.find((header) => header.name === name)?.value
    return typeof value === "object" ? headerBytes(value).toString() : value
  }

  /** The trace context that it came with. */
  traceParent(): SpanContext | undefined {
    return parseTraceparent(this.header(traceparentName))
  }

  /** Whether a `traceparent` can be added without harm to its readers. */
  hasRoomForTrace(): boolean {
    return true
  }

  change({ headers = {}, key, payload }: MessageChange): void {
    if (key !== undefined) this.newKey = owned(key)
    if (payload !== undefined) this.newPayload = owned(payload)
    for (const [name, value] of Object.entries(headers)) {
      if (isReservedHeader(name) && !settableHeaders.has(name)) throw new Error(`only the broker sets the header ${name}`)
      this.newHeaders ??= new Map()
      this.newHeaders.set(name, value === undefined || typeof value === "string" ? value : owned(value))
    }
  }

  refuse(code: "invalid" | "denied", reason: string, summary?: string): void {
    this.refusal ??= { code: code === "denied" ? code : "invalid", reason: String(reason), ...(summary && { summary }) }
  }

  divert(reason: string, store: () => Promise<unknown>): void {
    this.refusal ??= { code: "invalid", reason: String(reason), divert: async () => store() }
  }
}
