/**
 * Effect reuses a Layer that the surrounding program has built. A broker must not, or two brokers in one process would share their state.
 */
import { it } from "@effect/vitest"
import * as NodeState from "@effectmq/admin/NodeState"
import * as Mqtt from "@effectmq/mqtt/MqttProtocol"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import * as Network from "@effectmq/network/Network"
import * as ConnectionLimits from "@effectmq/network/ConnectionLimits"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { connectAsync } from "mqtt"
import { expect } from "vitest"
import { buildAlone } from "../src/lifecycle/buildAlone.js"
import * as Presets from "../src/Presets.js"
import * as TestBroker from "../src/TestBroker.js"

const broker = Presets.protocols(Mqtt.registration).pipe(
  Layer.provide([Presets.passwords(() => false), Presets.allowAll, Presets.minimal]),
  Layer.provideMerge(Presets.inMemory({ "mqtt.tcp.port": 0, "mqtt.ws.enabled": false }))
)

it.live("a broker that is built inside another has its own parts", () =>
  Effect.gen(function* () {
    const inner = yield* buildAlone(broker)
    const [own, outer] = [Context.get(inner, NodeState.NodeState), yield* NodeState.NodeState]
    expect(own).not.toBe(outer)
    expect([own.listeners.length, outer.listeners.length]).toEqual([1, 1])
  }).pipe(Effect.provide(broker))
)

it.live("the clients of a test broker do not count against the limits of the program around it", () =>
  Effect.gen(function* () {
    const { url } = Context.get(yield* Layer.build(TestBroker.layer({ kafka: false, amqp: false })), TestBroker.TestBroker)
    yield* Effect.acquireRelease(
      Effect.promise(() => connectAsync(url)),
      (client) => Effect.promise(() => client.endAsync())
    )
    expect((yield* ConnectionLimits.ConnectionLimits).connections()).toBe(0)
  }).pipe(
    Effect.scoped,
    Effect.provide(Network.layer.pipe(Layer.provideMerge(ConnectionLimits.layer()), Layer.provide(PrometheusMeters.layer())))
  )
)
