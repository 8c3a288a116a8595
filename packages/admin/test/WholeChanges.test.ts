import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import { RouteNotFound } from "effect/http/HttpServerError"
import { HttpServerRequest } from "effect/http/HttpServerRequest"
import { it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { expect } from "vitest"
import { requestOf } from "../src/forwarding/forwardedHttp.js"
import * as WholeChanges from "../src/http/WholeChanges.js"

setFlagsFromString("--expose-gc")
const collectGarbage = runInNewContext("gc") as () => void

it.live("does not keep the error of a failed change, which refers to its request", () =>
  Effect.gen(function* () {
    const whole = yield* WholeChanges.make
    const failing = Effect.flatMap(HttpServerRequest, (request) => new RouteNotFound({ request }))
    const error = yield* Effect.flip(whole(failing)).pipe(
      Effect.provideService(HttpServerRequest, requestOf("POST", "/", "body")),
      Effect.map((failure) => new WeakRef(failure))
    )
    const isKept = () => {
      collectGarbage()
      return error.deref() !== undefined
    }
    yield* Effect.promise(() => expect.poll(isKept, { timeout: 5000 }).toBe(false))
  })
)
