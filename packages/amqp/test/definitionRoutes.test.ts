/**
 * An export of definitions, whose lists are read one after the other while clients change them.
 */
import * as HttpServerResponse from "@effect/platform/HttpServerResponse"
import type { AdminCall, AdminList } from "@effectmq/admin/AdminView"
import type { Caller } from "@effectmq/schemas/admin/SignIn"
import type { Settings } from "@effectmq/schemas/config/Settings"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { expect, it } from "vitest"
import { definitionRoutes } from "../src/internal/management/definitionRoutes.js"
import { ViewRequest } from "../src/internal/management/ViewRequest.js"

it("exports no binding of a queue that was declared after the queues were read, also if all of those were exclusive", async () => {
  const exclusive = Array.from({ length: 100 }, (_, at) => ({ name: `amq.gen-${100 + at}`, exclusive: true }))
  const answersByPath: Record<string, unknown> = {
    "/amqp/details/queues": exclusive,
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
