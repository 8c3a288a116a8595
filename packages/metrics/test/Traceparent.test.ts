import { expect, it } from "vitest"
import { formatTraceparent, parseTraceparent } from "../src/tracing/core/Traceparent.js"

const [traceId, spanId] = ["4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"]

it("a traceparent is read as it is written, also of a later version", () => {
  const context = { traceId, spanId, sampled: true }
  expect(parseTraceparent(Buffer.from(formatTraceparent(context)))).toEqual(context)
  expect(parseTraceparent(`01-${traceId}-${spanId}-02-more`)).toEqual({ ...context, sampled: false })
})

it.each([
  `ff-${traceId}-${spanId}-01`,
  `00-${traceId}-${spanId}-01-more`,
  `00-${traceId}-${spanId}-01\n`,
  `00-${traceId.toUpperCase()}-${spanId}-01`,
  `00-${"0".repeat(32)}-${spanId}-01`,
  `00-${traceId}-${"0".repeat(16)}-01`,
  ""
])("%j is none", (text) => expect(parseTraceparent(text)).toBeUndefined())
