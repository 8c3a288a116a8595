import * as Latch from "effect/Latch"
import { emptyImage } from "@effectmq/metadata/core/image/Image"
import { Metadata, type MetadataService } from "@effectmq/metadata/Metadata"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import { NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import * as SocketNodeTransport from "@effectmq/network/nodes/SocketNodeTransport"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import * as Clock from "effect/Clock"
import * as Duration from "effect/Duration"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import { expect, it } from "vitest"
import { requestOf } from "../src/forwarding/forwardedHttp.js"
import * as OtherNodes from "../src/forwarding/OtherNodes.js"

const transportOf = (nodeId: number) =>
  SocketNodeTransport.layer({ nodeId, secret: "the secret of this test", listen: { host: "127.0.0.1", port: 0 } }).pipe(
    Layer.provide(PrometheusMeters.layerMemory),
    Layer.build,
    Effect.map(Context.get(NodeTransport))
  )

/** The times for which a timer has been set. */
const timersMs = new Set<number>()

const notingTimers = <A, E, R>(test: Effect.Effect<A, E, R>) =>
  Effect.updateService(test, Clock.Clock, (clock) => ({
    ...clock,
    sleep: (duration: Duration.Duration) =>
      Effect.suspend(() => {
        timersMs.add(clock.currentTimeMillisUnsafe() + Duration.toMillis(duration))
        return clock.sleep(duration)
      })
  }))

const untilTimerAt = (atMs: number) => Effect.repeat(Effect.yieldNow, { until: () => timersMs.has(atMs) })

it("waits longer than ten seconds for an object of a node that gives signs of life", () =>
  Effect.gen(function* () {
    const [asking, owning] = [yield* transportOf(1), yield* transportOf(2)]
    const owner = { nodeId: 2, version: "0.11.0", roles: ["broker"], rpcAddress: `${owning.host}:${owning.port}` }
    const image = { ...emptyImage, nodesById: emptyImage.nodesById.set("2", owner as never) }
    const metadata = { image: () => image } as MetadataService
    const apiOf = (transport: typeof asking, app: Effect.Effect<HttpServerResponse.HttpServerResponse>) =>
      OtherNodes.make(app, [{ lists: { things: {} } } as never], {}).pipe(
        Effect.provideService(NodeTransport, transport),
        Effect.provideService(Metadata, metadata)
      )
    const isFound = yield* Latch.make()
    yield* apiOf(owning, Effect.as(isFound.await, HttpServerResponse.text("{}")))
    const api = yield* apiOf(asking, Effect.succeed(HttpServerResponse.text("{}", { status: 404 })))
    const request = requestOf("GET", "/api/v1/things/one", "")
    const answer = yield* Effect.forkChild(Effect.provideService(api, HttpServerRequest.HttpServerRequest, request))
    // The owner says every three seconds that its answer is pending, and is then asked again.
    for (let atMs = 3000; atMs <= 12_000; atMs += 3000) {
      yield* Effect.raceFirst(untilTimerAt(atMs), Fiber.join(answer))
      yield* TestClock.setTime(atMs)
    }
    yield* isFound.open
    expect((yield* Fiber.join(answer)).status).toBe(200)
  }).pipe(Effect.scoped, notingTimers, Effect.provide(TestClock.layer()), Effect.runPromise))

it("passes the conditions of a change on to the node that makes it", () =>
  Effect.gen(function* () {
    const [asking, owning] = [yield* transportOf(1), yield* transportOf(2)]
    const owner = { nodeId: 2, version: "0.11.0", roles: ["broker"], rpcAddress: `${owning.host}:${owning.port}` }
    const image = { ...emptyImage, nodesById: emptyImage.nodesById.set("2", owner as never) }
    const seen: Array<unknown> = []
    const apiOf = (transport: typeof asking, status: number) =>
      OtherNodes.make(
        Effect.map(HttpServerRequest.HttpServerRequest, ({ headers }) => {
          seen.push([headers["if-none-match"], headers["prefer"], headers["cookie"]])
          return HttpServerResponse.text("{}", { status })
        }),
        [{ lists: { things: {} } } as never],
        {}
      ).pipe(
        Effect.provideService(NodeTransport, transport),
        Effect.provideService(Metadata, { image: () => image } as MetadataService)
      )
    yield* apiOf(owning, 200)
    const headers = { "if-none-match": "*", prefer: "keep-secrets", cookie: "a=b" }
    const request = requestOf("PUT", "/api/v1/things/one", "{}", { headers })
    yield* Effect.provideService(yield* apiOf(asking, 404), HttpServerRequest.HttpServerRequest, request)
    expect(seen).toEqual(Array(2).fill(["*", "keep-secrets", undefined]))
  }).pipe(Effect.scoped, Effect.runPromise))
