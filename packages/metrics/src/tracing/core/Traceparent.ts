/**
 * The header `traceparent` of W3C Trace Context: version, trace id, id of the parent span and flags, in lower-case hex.
 */
export interface SpanContext {
  readonly traceId: string
  readonly spanId: string
  readonly sampled: boolean
}

export const traceparentName = "traceparent"

/** Later versions may append fields. */
const lengthMax = 512
const form = /^([0-9a-f]{2})-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-([0-9a-f]{2})(-.*)?$/

/** undefined where the value is absent or invalid. */
export const parseTraceparent = (value: string | Uint8Array | undefined): SpanContext | undefined => {
  if (value === undefined || value.length > lengthMax) return undefined
  const parts = form.exec(typeof value === "string" ? value : Buffer.from(value).toString("latin1"))
  if (parts === null) return undefined
  const [, version, traceId = "", spanId = "", flags = "", more] = parts
  if (version === "ff" || (version === "00" && more !== undefined)) return undefined
  return { traceId, spanId, sampled: (Number.parseInt(flags, 16) & 1) === 1 }
}

export const formatTraceparent = ({ sampled, spanId, traceId }: SpanContext): string =>
  `00-${traceId}-${spanId}-${sampled ? "01" : "00"}`
