/**
 * What a command sends to the admin API, and what it says if that does not answer.
 */
import { ClientRequest, createServer, type RequestListener } from "node:http"
import type { AddressInfo } from "node:net"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Redacted from "effect/Redacted"
import { vi } from "vitest"
import { call, receive } from "../src/adminClient/AdminClient.js"

const serving = (listener: RequestListener) =>
  Effect.acquireRelease(
    Effect.callback<{ readonly url: string; readonly close: () => void }>((resume) => {
      const server = createServer(listener)
      server.listen(0, "127.0.0.1", () => {
        const { port } = server.address() as AddressInfo
        const close = () => {
          server.closeAllConnections()
          server.close()
        }
        resume(Effect.succeed({ url: `http://127.0.0.1:${port}`, close }))
      })
    }),
    ({ close }) => Effect.sync(close)
  )

const silent = serving(() => {})

it.effect("a call waits as long as its command says, and tells what that may mean", () =>
  Effect.gen(function* () {
    const { url } = yield* silent
    const failure = yield* Effect.flip(
      call({ admin: Option.some(url), token: Option.none() }, "GET /cluster", { answerMsMax: 50 })
    )
    expect(failure).toMatchObject({
      kind: "unreachable",
      message: `the broker at ${url} did not answer within 0.05 s; the request may still take effect, so check before you retry`
    })
  })
)

it.effect.each([
  { login: "agent:secret@", token: "" },
  { login: "", token: "secret\nwrapped" }
])("a failure does not quote a secret that cannot be sent: %j", ({ login, token }) =>
  Effect.gen(function* () {
    const { url } = yield* silent
    const target = { admin: Option.some(url.replace("//", `//${login}`)), token: Option.some(Redacted.make(token)) }
    const { kind, message } = yield* Effect.flip(call(target, "GET /status"))
    expect(message).not.toContain("secret")
    expect(kind).toBe("usage")
  })
)

it.effect("a call says that an answer broke off, and not that no broker answers", () =>
  Effect.gen(function* () {
    const { url } = yield* serving((request, response) => response.write('[{"name":', () => request.socket.end()))
    const failure = yield* Effect.flip(call({ admin: Option.some(url), token: Option.none() }, "GET /users"))
    expect(failure.message).toContain(`the answer of the broker at ${url} broke off`)
    expect(failure.kind).toBe("unreachable")
  })
)

it.effect("a call follows redirects with its body, and gives its token to no other origin", () =>
  Effect.gen(function* () {
    const seen: Array<string> = []
    const redirectingTo =
      (location: (path: string) => string | undefined): RequestListener =>
      async (request, response) => {
        seen.push(`${request.method} ${request.headers.authorization} ${Buffer.concat(await request.toArray())}`)
        const next = location(request.url ?? "")
        response.writeHead(next === undefined ? 409 : 307, next === undefined ? {} : { location: next }).end()
      }
    const other = yield* serving(redirectingTo(() => undefined))
    const { url } = yield* serving(redirectingTo((path) => (path === "/moved" ? other.url : "/moved")))
    const target = { admin: Option.some(url), token: Option.some(Redacted.make("pässwort\n")) }
    const failure = yield* Effect.flip(call(target, "POST /cluster/leader", { body: { nodeId: 1 } }))
    expect(failure.message).toContain("HTTP status 409")
    expect(seen).toEqual([
      'POST Bearer pässwort {"nodeId":1}',
      'POST Bearer pässwort {"nodeId":1}',
      'POST undefined {"nodeId":1}'
    ])
  })
)

it.effect("a received file that breaks off does not look complete", () =>
  Effect.gen(function* () {
    const { url } = yield* serving((request, response) => response.write("first", () => request.socket.end()))
    const content = yield* receive({ admin: Option.some(url), token: Option.none() }, "GET /backup", {})
    yield* Effect.promise(() => expect(new Response(content).text()).rejects.toThrow())
  })
)

it.effect("a download has a limit for silence, which ends it", () =>
  Effect.gen(function* () {
    const { url } = yield* serving((_, response) => response.write("first"))
    const limited = vi.spyOn(ClientRequest.prototype, "setTimeout")
    yield* Effect.addFinalizer(() => Effect.sync(() => limited.mockRestore()))
    const content = yield* receive({ admin: Option.some(url), token: Option.none() }, "GET /backup", {})
    const { socket } = limited.mock.contexts.at(-1) as ClientRequest
    expect(socket?.timeout).toBe(300_000)
    socket?.emit("timeout")
    yield* Effect.promise(() => expect(new Response(content).text()).rejects.toThrow())
  })
)

it.effect("a call escapes its parameters, and sends no defaults that an older broker would refuse", () =>
  Effect.gen(function* () {
    const seen: Array<string> = []
    const { url } = yield* serving((request, response) => {
      seen.push(`${request.method} ${request.url}`)
      response.end("[]")
    })
    const target = { admin: Option.some(url), token: Option.none(), tenant: "a&b" }
    const route = "GET /amqp/queues/:name/messages"
    expect(yield* call(target, route, { params: { name: "../:name?$&" } })).toEqual([])
    expect(yield* Effect.flip(call(target, route, { params: { name: ".." } }))).toMatchObject({ kind: "usage" })
    expect(seen).toEqual(["GET /api/v1/amqp/queues/..%2F%3Aname%3F%24%26/messages?tenant=a%26b"])
    // @ts-expect-error The parameter of the path is missing.
    call(target, route)
    // @ts-expect-error The query has no such parameter.
    call(target, route, { params: { name: "jobs" }, query: { count: 1 } })
    // @ts-expect-error The body has another type.
    call(target, "POST /cluster/leader", { body: { nodeId: "1" } })
  })
)
