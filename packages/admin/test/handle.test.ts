import { NumberText } from "@effectmq/schemas/json/fields"
import * as HttpEffect from "effect/http/HttpEffect"
import { operator } from "@effectmq/schemas/admin/Route"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { expect, it } from "vitest"
import { done, errorResponse, notFound, ok } from "../src/http/AdminRequest.js"
import { dispatch } from "../src/http/dispatch.js"
import { handle, routesOf } from "../src/http/handle.js"

const Size = Schema.Struct({ size: Schema.Number })
const table = {
  "PUT /boxes/:name": operator("Resizes a box", {
    query: Schema.Struct({ factor: NumberText }),
    body: Size,
    answer: Size
  }),
  "DELETE /boxes/:name": operator("Deletes a box")
}

const resize = handle(table, "PUT /boxes/:name", function* (request) {
  if (request.params.name !== "a/b") return yield* notFound("there is no such box")
  return ok({ size: (yield* request.body()).size * (yield* request.query()).factor })
})

const put = (path: string, body: string) => {
  const respond = HttpEffect.toWebHandler(
    Effect.catchTag(dispatch([resize]), "AdminError", (error) => Effect.succeed(errorResponse(error)))
  )
  return respond(new Request(`http://localhost/boxes/${path}`, { method: "PUT", body }))
}

it("decodes the input with the route's schemas, once the handler asks for it", async () => {
  expect(await (await put("a%2Fb?factor=3", '{"size":2}')).json()).toEqual({ size: 6 })
  expect((await put("a%2Fb?factor=3", '{"size":"2"}')).status).toBe(400)
  expect((await put("other", "not JSON")).status).toBe(404)
})

it("finds the entries that handlers serve", () => {
  expect(routesOf(table, [resize])).toEqual({ "PUT /boxes/:name": table["PUT /boxes/:name"] })
})

// `npm run check` proves that these mistakes do not compile.
// @ts-expect-error The table has no such route.
handle(table, "GET /boxes", () => Effect.succeed(done))
// @ts-expect-error The answer has another type.
handle(table, "PUT /boxes/:name", () => Effect.succeed(ok({ size: "2" })))
// @ts-expect-error The answer is missing.
handle(table, "PUT /boxes/:name", () => Effect.succeed(done))
// @ts-expect-error The route has no body.
handle(table, "DELETE /boxes/:name", (request) => Effect.as(request.body(), done))
// @ts-expect-error The path has no such parameter.
handle(table, "DELETE /boxes/:name", (request) => Effect.fail(notFound(request.params.id)))
// @ts-expect-error The key is misspelled.
operator("Resizes a box", { body: Size, scpoe: "cluster" })
