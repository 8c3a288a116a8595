import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { forPreviousRelease } from "../src/forwarding/forPreviousRelease.js"
import { textOf } from "../src/forwarding/longAnswers.js"
import type { Asked } from "../src/forwarding/nodeRequests.js"

/** Asks a node that refuses new fields in the words of release 0.10.0. `changes` are the changes that it has made. */
const ask = async (reads: Readonly<Record<string, object>>, line: string, body?: object, headers?: Asked["headers"]) => {
  const changes: Array<string> = []
  const answerOf = ({ body, method, url }: Asked) => {
    const { pathname, searchParams } = new URL(url, "http://localhost")
    const fields = [...searchParams.keys(), ...Object.keys(JSON.parse(body || "{}"))]
    const unknown = fields.find((name) => ["confirmed", "loss", "filter", "after", "keysAs"].includes(name))
    if (unknown !== undefined)
      return [400, { error: "BadRequest", message: `${unknown}: is unexpected, expected: "tenant"` }] as const
    const read = searchParams.get("tenant") === "acme" ? reads[pathname.slice("/api/v1".length)] : undefined
    if (read !== undefined && (method === "GET" || pathname.endsWith("/preview"))) return [200, read] as const
    if (method === "GET") return [404, {}] as const
    changes.push(`${method} ${url.slice("/api/v1".length)} ${body}`.trim())
    return [200, {}] as const
  }
  const send = (asked: Asked) =>
    Effect.sync(() => {
      const [status, json] = answerOf(asked)
      return { status, body: JSON.stringify(json) }
    })
  const [method, path] = line.split(" ")
  const url = `/api/v1${path}${path.includes("?") ? "&" : "?"}tenant=acme`
  const answer = await Effect.runPromise(forPreviousRelease(send, { method, url, body: JSON.stringify(body) ?? "", headers }))
  return { status: answer?.status, body: answer && JSON.parse(textOf(answer)), changes }
}

it.each([
  ["POST /amqp/queues/q/purge", 2],
  ["DELETE /amqp/queues/q", 3],
  ["POST /sessions/a%2Fb/clear", 5],
  ["DELETE /sessions/a%2Fb", 5]
])("%s loses no more messages than were confirmed", async (line, count) => {
  const reads = { "/amqp/details/queues/q": { ready: 2, unacknowledged: 1 }, "/sessions/a%2Fb": { queued: 4, inflight: 1 } }
  const done = { status: 200, changes: [`${line}?tenant=acme`] }
  expect(await ask(reads, `${line}?confirmed=${count}`)).toMatchObject(done)
  expect(await ask(reads, `${line}?confirmed=${count - 1}`)).toMatchObject({ body: { error: "ConsentRequired" }, changes: [] })
  expect(await ask(reads, `${line}?confirmed=0&loss=accept`)).toMatchObject(done)
  expect(await ask({}, `${line}?confirmed=0`)).toMatchObject({ status: 404, changes: [] })
})

it("a reset sets the confirmed offsets, and is refused if the group has moved", async () => {
  const confirmed = { topic: "t", partition: 0, offset: 1, newOffset: 5 }
  const reset = (now: object) => {
    const reads = { "/groups/g/reset/preview": [{ ...confirmed, startOffset: 0, endOffset: 9, ...now }] }
    return ask(reads, "POST /groups/g/reset", { to: "latest", confirmed: [confirmed] })
  }
  const line = "POST /groups/g/reset?tenant=acme"
  expect((await reset({})).changes).toEqual([`${line} {"to":"latest"}`])
  expect((await reset({ newOffset: 9 })).changes).toEqual([`${line} {"topic":"t","only":{"partitions":[0]},"to":5}`])
  expect(await reset({ offset: 2 })).toMatchObject({ status: 412, changes: [] })
})

it("delayed messages are filtered and paged, and records are searched", async () => {
  const messages = ["a/1", "b/2", "a/3"].map((topic, at) => ({ topic, id: String(at), dueMs: at }))
  const reads = { "/delayed": { messages, more: false }, "/records/t": { records: [] } }
  expect((await ask(reads, "GET /delayed?filter=a/%2B&after=0,0")).body).toEqual({ messages: [messages[2]], more: false })
  expect((await ask(reads, "GET /records/t?contains=x&keysAs=hex")).status).toBe(200)
})

it("a missing route does not pass for a missing session or a silent node", async () => {
  const reads = { "/sessions/a": {} }
  expect((await ask(reads, "GET /sessions/a/messages")).body.error).toBe("UpgradeNeeded")
  expect((await ask(reads, "GET /sessions/b/messages")).status).toBe(404)
  expect((await ask(reads, "GET /disconnects?clientId=a")).body).toEqual({ disconnects: [] })
})

it("the masks of a connector's secrets are not passed on", async () => {
  const answer = await ask({}, "PUT /connectors/c", { url: "***" }, { prefer: "keep-paused, keep-secrets" })
  expect(answer).toMatchObject({ status: 409, changes: [] })
})
