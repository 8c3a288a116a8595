/**
 * The description of the admin API and the API itself say the same.
 */
import { describe, expect, it } from "@effect/vitest"
import { loadRoute, type RouteName } from "@effectmq/schemas/admin/AdminRoutes"
import * as Effect from "effect/Effect"
import { withResources } from "@effectmq/admin/AdminApi"
import { ServedProtocols } from "@effectmq/admin/Protocol"
import { api, wholeServer } from "./adminHarness.js"

/** Every value below a key, anywhere in it. */
const found = (value: unknown, key: string): ReadonlyArray<unknown> =>
  typeof value !== "object" || value === null
    ? []
    : Object.entries(value).flatMap(([name, each]) => [...(name === key ? [each] : []), ...found(each, key)])

const whole = Effect.map(ServedProtocols, (served) => withResources([...served.values()].flatMap((one) => one.resources ?? [])))

describe("the description of the admin API", () => {
  it.live("has every route and no other, and is OpenAPI 3.1 whose references lead somewhere", () =>
    Effect.gen(function* () {
      const { handlers, routes } = yield* whole
      const served = handlers.map(({ method, path }) => `${method} ${path}`)
      expect(Object.keys(routes).sort()).toEqual(served.sort())
      for (const name of served) expect(yield* Effect.promise(() => loadRoute(name as RouteName)), name).toBe(routes[name])
      const { body } = yield* api("/openapi.json")
      expect(body.openapi).toBe("3.1.0")
      const operations = Object.values(body.paths).flatMap((path) => Object.keys(path as object))
      expect(operations).toHaveLength(Object.keys(routes).length)
      for (const reference of found(body, "$ref")) {
        const parts = String(reference).replace("#/", "").split("/")
        const target = parts.reduce<unknown>((at, part) => (at as Record<string, unknown>)?.[part], body)
        expect(target, String(reference)).toBeDefined()
      }
      expect(found(body, "$id")).toEqual([])
      const limit = body.paths["/sessions"].get.parameters.find((each: { name: string }) => each.name === "limit")
      expect(limit).toMatchObject({ in: "query", required: false, schema: { type: "integer", maximum: 10_000 } })
      // A field that may be absent may not be null, and a number is never a string.
      const user = body.paths["/users/{name}"].put.requestBody.content["application/json"].schema
      expect(user).toMatchObject({ required: [], additionalProperties: false })
      expect(user.properties.password).toEqual({ anyOf: [{ type: "string", minLength: 1, maxLength: 1024 }, { type: "null" }] })
      expect(found(body, "enum").flat()).not.toContain("NaN")
      expect(found(body, "pattern")).toContain("^[A-Za-z0-9+/]*={0,2}$")
    }).pipe(Effect.provide(wholeServer()))
  )

  it.live("names what requests are checked by", () =>
    Effect.gen(function* () {
      const { routes } = yield* whole
      const checked = Object.entries(routes).filter(([, { body, query }]) => body !== undefined || query !== undefined)
      for (const [route, { body, query }] of checked) {
        const [method = "", path = ""] = route.split(" ")
        // What files of others have besides is passed over.
        if (path === "/amqp/definitions") continue
        const at = path.replace(":kind", "user").replace(/:\w+/g, "1")
        if (query !== undefined) {
          const answer = yield* api(`${at}?nonsense=1`, { method })
          // What is wrong with a body may be told first.
          const told = body === undefined ? expect.stringContaining("nonsense") : expect.any(String)
          expect([route, answer.status, answer.body.message]).toEqual([route, 400, told])
        }
        if (body !== undefined) {
          const answer = yield* api(at, { method, body: { nonsense: 1 } })
          expect([route, answer.status, answer.body.message]).toEqual([route, 400, expect.any(String)])
        }
      }
    }).pipe(Effect.provide(wholeServer()))
  )
})
