/**
 * An export of definitions, whose lists are read one after the other while clients change them.
 */
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import type { AdminCall, AdminList } from "@effectmq/admin/protocols/AdminView"
import type { Caller } from "@effectmq/schemas/admin/SignIn"
import type { Settings } from "@effectmq/schemas/config/Settings"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { expect, it } from "vitest"
import { definitionRoutes } from "../src/admin/management/definitionRoutes.js"
import { ViewRequest } from "../src/admin/management/ViewRequest.js"

it("exports no binding of a queue that was declared after the queues were read, also if all of those were exclusive", async () => {
  const exclusive = Array.from({ length: 100 }, (_, at) => ({ name: `amq.gen-${100 + at}`, exclusive: true }))
  const answersByPath: Record<string, unknown> = {
    "/amqp/queues": exclusive,
    "/amqp/details/exchanges": [{ name: "amq.direct" }],
    "/amqp/bindings": [{ source: "amq.direct", destination: "late", destinationKind: "queue", routingKey: "", arguments: {} }]
  }
  const call = ((_: string, path: string) => Effect.succeed(answersByPath[path.split("?")[0] as string] ?? [])) as AdminCall
  const laterPages = [[], [{ name: "late", exclusive: false }]]
  const list = ((_: string) => Stream.fromIterable(laterPages.shift() ?? [])) as AdminList
  const settings = { "amqp.tenant": "default" } as Settings
  const query = new URLSearchParams("columns=queues,bindings")
  const request = new ViewRequest(call, list, {} as Caller, settings, { vhost: "/" }, query)
  const answer = definitionRoutes["GET /definitions/:vhost"]?.(request) as Effect.Effect<HttpServerResponse.HttpServerResponse>
  expect(await HttpServerResponse.toWeb(await Effect.runPromise(answer)).json()).toEqual({ queues: [], bindings: [] })
})

it.each([
  { caller: {}, later: ["/amqp/queues?after=q-10099"] },
  {
    caller: { tag: "management" },
    later: ["/amqp/details/queues?limit=10000&after=q-10099", "/amqp/details/queues?limit=10000&after=q-20099"]
  }
])("reads the queues in one list without details, unless the caller has no role: $caller", async ({ caller, later }) => {
  const queues = Array.from({ length: 10_200 }, (_, at) => ({ name: `q-${10_000 + at}` }))
  const pageAt = (path: string) => {
    const wanted = new URLSearchParams(path.split("?")[1])
    const found = path.includes("/queues?") ? queues.filter(({ name }) => name > (wanted.get("after") ?? "")) : []
    return found.slice(0, Number(wanted.get("limit") ?? found.length))
  }
  const listed: Array<string> = []
  const call = ((_: string, path: string) => Effect.succeed(pageAt(path))) as AdminCall
  const list = ((path: string) => {
    listed.push(path.replace("&tenant=default", ""))
    return Stream.fromIterable(pageAt(path))
  }) as AdminList
  const settings = { "amqp.tenant": "default" } as Settings
  const query = new URLSearchParams("columns=queues.name")
  const request = new ViewRequest(call, list, caller as Caller, settings, { vhost: "/" }, query)
  const answer = definitionRoutes["GET /definitions/:vhost"]?.(request) as Effect.Effect<HttpServerResponse.HttpServerResponse>
  expect(await HttpServerResponse.toWeb(await Effect.runPromise(answer)).json()).toEqual({ queues })
  expect(listed).toEqual(later)
})
