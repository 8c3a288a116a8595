/** The retries and partial successes of OTLP/HTTP. */
import { once } from "node:events"
import { createServer, type ServerResponse } from "node:http"
import type { AddressInfo } from "node:net"
import { expect, it, onTestFinished } from "vitest"
import { Collector } from "../src/tracing/Collector.js"

type Answer = (response: ServerResponse) => unknown

const status =
  (code: number, headers = {}, body = {}): Answer =>
  (response) =>
    response.writeHead(code, headers).end(JSON.stringify(body))

const partial = status(200, {}, { partialSuccess: { rejectedSpans: "3", errorMessage: "too old" } })

it.each<readonly [string, ReadonlyArray<Answer>, exported: number, warning: string | undefined]>([
  ["is retried after 503 and a lost connection", [status(503), (response) => response.destroy(), status(200)], 10, undefined],
  ["is not retried after 500", [status(500)], 0, "it answered 500"],
  ["is not retried before its Retry-After", [status(429, { "retry-after": "120" })], 0, "it answered 429"],
  ["is not retried after a partial success", [partial], 7, "it rejected 3 of 10 spans: too old"]
])("a request %s", async (_, answers, exported, warning) => {
  let requests = 0
  const server = createServer((request, response) => request.resume().on("end", () => answers[requests++](response)))
  await once(server.listen(0, "127.0.0.1"), "listening")
  onTestFinished(() => void server.close().closeAllConnections())
  const counters = { exported: { value: 0 }, dropped: { value: 0 } }
  const warnings: Array<string> = []
  const collector = new Collector({
    url: () => `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    headers: () => ({}),
    timeoutMs: 50_000,
    counters,
    warn: (problem) => warnings.push(problem)
  })
  await collector.send(Buffer.from("{}"), 10, new AbortController().signal)
  expect([requests, warnings[0]]).toEqual([answers.length, warning])
  expect([counters.exported.value, counters.dropped.value]).toEqual([exported, 10 - exported])
})
