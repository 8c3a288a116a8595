/**
 * The typed client on three nodes, of which one after the other is killed or paused.
 */
import * as Client from "@effectmq/client/Client"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { expect, it, onTestFinished } from "vitest"
import { eventually, runQuietly } from "../clients/typed/kit.js"
import { startWorkload } from "../clients/typed/workload.js"
import { ClusterProcesses } from "../support/ClusterProcesses.js"

it("delivers every record and every job that it has confirmed", async () => {
  const cluster = await ClusterProcesses.start({ nodes: 3, hasAllProtocols: true })
  onTestFinished(() => cluster.remove())
  const nodes = cluster.nodeIds.map((nodeId) => cluster.node(nodeId))
  const client = Client.layer({
    kafka: nodes.map(({ kafkaPort }) => `127.0.0.1:${kafkaPort}`),
    amqp: nodes.map(({ amqpPort }) => `127.0.0.1:${amqpPort}`),
    registry: false,
    timeout: "90 seconds"
  })
  const program = Effect.gen(function* () {
    const { arrived, send } = yield* startWorkload
    let [rounds, isOver] = [0, false]
    const round = Effect.map(Effect.delay(send, "100 millis"), () => rounds++)
    const sender = yield* Effect.forkChild(Effect.repeat(round, { until: () => isOver }))
    const progress = Effect.suspend(() => {
      const goal = rounds + 10
      return Effect.raceFirst(
        Fiber.join(sender),
        eventually(() => rounds >= goal, "publishing continues", 100_000)
      )
    })
    yield* progress
    for (const node of nodes.slice(0, 2)) {
      yield* Effect.andThen(
        Effect.promise(() => node.kill9()),
        progress
      )
      yield* Effect.andThen(
        Effect.promise(() => node.start()),
        progress
      )
    }
    nodes[2].pause()
    yield* progress
    isOver = true
    yield* Fiber.join(sender)
    expect(yield* arrived).toBe(20 * rounds)
  })
  await runQuietly(Effect.provide(Effect.scoped(program), client))
})
