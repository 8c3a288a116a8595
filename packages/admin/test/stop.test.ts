/** What becomes of the requests that are being answered when the admin server stops. */
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import { connect } from "node:net"
import { expect, it } from "@effect/vitest"
import * as AdminServer from "../src/AdminServer.js"
import { done } from "../src/http/AdminRequest.js"
import * as NodeState from "../src/NodeState.js"

const isListening = (port: number) =>
  new Promise<boolean>((resolve) => {
    const socket = connect(port, "127.0.0.1", () => resolve(socket.destroy().destroyed)).on("error", () => resolve(false))
  })

/** Starts a server, and a request whose handler runs `work`. `status` is 0 if the connection closes without an answer. */
const during = Effect.fnUntraced(function* (work: Effect.Effect<void>, closeMs: number) {
  const scope = yield* Scope.make()
  const timeouts = { ...AdminServer.defaultAdminTimeouts, closeMs }
  const layer = AdminServer.layer({ host: "127.0.0.1", port: 0, token: undefined, metrics: false, dashboard: false, timeouts })
  const context = yield* Layer.buildWithScope(Layer.provide(layer, [NodeState.layer, PrometheusMeters.layer()]), scope)
  const { mount, port } = Context.get(context, AdminServer.AdminServer)
  const begun = yield* Deferred.make<void>()
  yield* mount(Deferred.succeed(begun, undefined).pipe(Effect.andThen(work), Effect.as(done)))
  const status = fetch(`http://127.0.0.1:${port}/api/v1/work`).then(
    ({ status }) => status,
    () => 0
  )
  yield* Deferred.await(begun)
  return { port, status: Effect.promise(() => status), stop: Scope.close(scope, Exit.void) }
})

it.live("a request may finish after the server has stopped listening", () =>
  Effect.gen(function* () {
    const mayFinish = yield* Deferred.make<void>()
    const { port, status, stop } = yield* during(Effect.interruptible(Deferred.await(mayFinish)), 600_000)
    const stopping = yield* Effect.forkChild(stop)
    yield* Effect.promise(() => expect.poll(() => isListening(port)).toBe(false))
    yield* Deferred.succeed(mayFinish, undefined)
    expect(yield* status).toBe(204)
    yield* Fiber.join(stopping)
  })
)

it.live("a request that takes too long is interrupted", () =>
  Effect.gen(function* () {
    const interrupted = yield* Deferred.make<void>()
    const work = Effect.onInterrupt(Effect.interruptible(Effect.never), () => Deferred.succeed(interrupted, undefined))
    const { status, stop } = yield* during(work, 1)
    yield* stop
    expect(yield* status).toBe(0)
    yield* Deferred.await(interrupted)
  })
)

it.live("a request that cannot be interrupted does not delay the stop", () =>
  Effect.gen(function* () {
    const { status, stop } = yield* during(Effect.uninterruptible(Effect.never), 1)
    yield* stop
    expect(yield* status).toBe(0)
  })
)
