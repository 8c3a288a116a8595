/**
 * A long watched answer is compared and sent in slices, and is never decoded as a whole.
 */
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import { expect, it, onTestFinished, vi } from "vitest"
import * as AdminServer from "../src/AdminServer.js"
import * as NodeState from "../src/NodeState.js"
import * as EventsResource from "../src/watches/EventsResource.js"
import { answerOfBytes, isSameAnswer } from "../src/watches/answerBytes.js"
import { portionBytes } from "../src/http/Portion.js"
import * as Watches from "../src/watches/Watches.js"
import { dispatch } from "../src/http/dispatch.js"

const server = AdminServer.layer({ host: "127.0.0.1", port: 0, token: undefined, metrics: false }).pipe(
  Layer.provide([NodeState.layer, PrometheusMeters.layer()])
)

/** The pieces of the first event. */
const piecesOf = (answer: Watches.Answer) =>
  Effect.gen(function* () {
    const request = HttpServerRequest.fromWeb(new Request("http://admin/events?watch=/list"))
    const { body } = yield* dispatch(EventsResource.handlers).pipe(
      Effect.provideService(HttpServerRequest.HttpServerRequest, request),
      Effect.provideService(Watches.Watches, yield* Watches.make(() => Effect.succeed(answer)))
    )
    const pieces = body._tag === "Stream" ? body.stream : Stream.empty
    return [...(yield* Stream.runCollect(Stream.takeUntil(pieces, (piece) => piece.at(-1) === 0x0a)))]
  }).pipe(Effect.scoped, Effect.provide(server), Effect.runPromise)

const eventOf = (body: string) => `data: {"watch":"/list","status":200,"body":${body}}\n\n`

it.each([
  { lines: "many lines", separator: "\n," },
  { lines: "one line", separator: "," }
])("sends a long answer of $lines in pieces of limited size, without decoding it", async ({ separator }) => {
  const items = Array.from({ length: 1000 }, (_, at) => `"${"€".repeat(at)}"`)
  const text = `[${items.join(separator)}]`
  const answer = answerOfBytes(200, Buffer.from(text))
  const decode = vi.spyOn(answer, "text", "get")
  const pieces = await piecesOf(answer)
  expect(Buffer.concat(pieces).toString() === eventOf(`[${items.join()}]`)).toBe(true)
  expect(Math.max(...pieces.map(({ length }) => length))).toBeLessThan(2 * portionBytes)
  expect(decode.mock.calls).toEqual([])
})

it.each([
  { text: "", body: "null" },
  { text: "[1\n,2]", body: "[1,2]" }
])("sends an answer that has only a text: $body", async ({ body, text }) => {
  expect((await piecesOf({ status: 200, text })).map(String)).toEqual([eventOf(body)])
})

it("compares long answers in steps", async () => {
  let nowMs = performance.now()
  const clock = vi.spyOn(performance, "now").mockImplementation(() => (nowMs += 20))
  onTestFinished(() => clock.mockRestore())
  const long = () => Buffer.alloc(40 * portionBytes + 1, "1")
  const isSame = (status: number, bytes: Buffer) =>
    Effect.runPromise(isSameAnswer(answerOfBytes(200, long()), answerOfBytes(status, bytes)))
  let hasTurned = false
  setImmediate(() => (hasTurned = true))
  expect([await isSame(200, long()), hasTurned]).toEqual([true, true])
  expect(await isSame(200, long().fill("2", 40 * portionBytes))).toBe(false)
  expect(await isSame(200, Buffer.concat([long(), long()]))).toBe(false)
  expect(await isSame(404, long())).toBe(false)
})
