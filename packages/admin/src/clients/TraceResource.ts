/**
 * `/trace`: the packets of one client, on whichever node it is, for a bounded time.
 */
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import { randomId } from "@effectmq/metadata/Controller"
import type { TraceLine } from "@effectmq/schemas/admin/Trace"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import * as Effect from "effect/Effect"
import * as Cause from "effect/Cause"
import * as Stream from "effect/Stream"
import { AdminError, audited } from "../http/AdminRequest.js"
import { handle } from "../http/handle.js"
import { ClientTraces, type NodeRecord } from "./ClientTraces.js"
import { stillIn } from "../watches/EventsResource.js"

const pollMs = 200
/** An empty line is sent so often, that both sides notice the end of the connection. */
const heartbeatMs = 15_000

const tooMany = new AdminError({
  status: 503,
  error: "TooManyTraces",
  message: "too many traces are running on this node: see admin.tracesMax"
})

/** In the order of time. A node is called unreachable once, until it has answered again. */
const linesOf = (records: ReadonlyArray<NodeRecord>, silent: Set<number>): ReadonlyArray<TraceLine> => {
  const packets = records.flatMap(({ nodeId, recorded }) =>
    (recorded?.packets ?? []).map((packet) => ({ event: "packet" as const, nodeId, ...packet }))
  )
  const lines: Array<TraceLine> = packets.sort((left, right) => left.atMs - right.atMs)
  for (const { nodeId, recorded } of records) {
    if (recorded !== undefined) silent.delete(nodeId)
    else if (!silent.has(nodeId)) lines.push({ event: "unreachable", nodeId })
    if (recorded === undefined) silent.add(nodeId)
    else if (recorded.missed > 0) lines.push({ event: "missed", nodeId, count: recorded.missed })
  }
  return lines
}

const toBytes = (lines: ReadonlyArray<TraceLine>): Buffer =>
  Buffer.from(`${lines.map((line) => JSON.stringify(line)).join("\n")}\n`)

export const handlers = [
  handle(coreRoutes, "GET /trace", function* (request) {
    const { client: clientId, seconds } = yield* request.query()
    const traces = yield* ClientTraces
    const holds = yield* stillIn
    const watchId = randomId()
    const poll = (isLast: boolean) => traces.poll({ watchId, clientId, isLast })
    let isOver = false
    // With the request, not with the stream: that never starts for a caller who has gone.
    yield* Effect.addFinalizer(() => (isOver ? Effect.void : Effect.interruptible(poll(true))))
    const first = yield* poll(false)
    if (first[0]?.recorded === undefined) return yield* Effect.fail(tooMany)
    yield* audited(defaultTenant, "client-trace", clientId, `${seconds} seconds`)
    const silent = new Set<number>()
    const nodeIds = first.flatMap(({ nodeId, recorded }) => (recorded === undefined ? [] : [nodeId]))
    const started = toBytes([{ event: "started", nodeIds }, ...linesOf(first, silent)])
    let sentAtMs = performance.now()
    const endMs = sentAtMs + seconds * 1000
    const next = Effect.gen(function* () {
      while (!isOver && holds()) {
        yield* Effect.sleep(pollMs)
        isOver = performance.now() >= endMs
        const lines = [...linesOf(yield* poll(isOver), silent), ...(isOver ? [{ event: "ended" } as const] : [])]
        if (lines.length === 0 && performance.now() - sentAtMs < heartbeatMs) continue
        sentAtMs = performance.now()
        return toBytes(lines)
      }
      return yield* Cause.done()
    })
    return HttpServerResponse.stream(Stream.concat(Stream.succeed(started), Stream.fromEffectRepeat(next)), {
      contentType: "application/x-ndjson",
      headers: { "cache-control": "no-store", "x-accel-buffering": "no" }
    })
  })
]
