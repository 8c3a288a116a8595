/**
 * The typed `Client` runs unchanged as a process of a simulated cluster.
 */
import * as Client from "@effectmq/client/Client"
import * as Presets from "@effectmq/server/Presets"
import type { Application } from "@effectmq/testing/Application"
import { simulateCluster } from "@effectmq/testing/ClusterSimulation"
import type { ApplicationScenario } from "@effectmq/testing/ProcessFault"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import { expect, it } from "vitest"

const Order = Schema.Struct({ id: Schema.String })

/** Orders go from a topic through a work queue into a table. */
const shipping: Application = ({ faultsHaveEnded, kafkaBrokers, registryUrl, table }) => {
  const client = Client.layer({ kafka: kafkaBrokers, amqp: "localhost:5672", registry: registryUrl })
  const shipped = table<true>("shipped")
  const published: Array<string> = []
  const [orders, parcels] = [Client.topic("orders", Order), Client.queue("parcels", Order)]

  const shop = Effect.gen(function* () {
    const topic = yield* orders
    while (!faultsHaveEnded()) {
      const id = `order-${published.length}`
      yield* topic.publish({ id })
      published.push(id)
      yield* Effect.sleep("300 millis")
    }
  })
  const dispatcher = Effect.flatMap(Effect.all([orders, parcels]), ([topic, queue]) =>
    Stream.runForEach(topic.subscribe("dispatch"), ({ ack, value }) => Effect.andThen(queue.offer(value), ack))
  )
  const worker = Effect.flatMap(parcels, (queue) => queue.work(({ id }) => Effect.promise(() => shipped.set(id, true))))

  const incompatible = Effect.map(Effect.flip(Effect.andThen(orders, Client.topic("orders", Schema.Int))), (error) =>
    expect(error._tag).toBe("SchemaRejected")
  )

  return {
    setup: Effect.provide(incompatible, client),
    processes: { dispatcher: Effect.provide(dispatcher, client), worker: Effect.provide(worker, client) },
    workload: { shop: Effect.provide(shop, client) },
    goals: {
      "orders are published": () => expect(published.length).toBeGreaterThan(5),
      "every order is shipped": () => expect(published.filter((id) => !shipped.rows.has(id))).toEqual([])
    }
  }
}

it("ships every order under faults of nodes and processes, the same way each time", async () => {
  const roles = ["meta", "journal", "broker"] as const
  const scenario: ApplicationScenario = {
    seed: 1,
    nodes: [roles, roles, roles],
    faults: [{ kind: "kill", afterMs: 7000, durationMs: 500, node: 0 }],
    processFaults: [
      // The consumer group takes three seconds to form.
      { kind: "kill", process: "worker", at: "writing", afterMs: 4000, durationMs: 200 },
      { kind: "disconnect", process: "shop", at: "sent", afterMs: 200, durationMs: 0 },
      { kind: "disconnect", process: "dispatcher", at: "sent", afterMs: 200, durationMs: 0 }
    ]
  }
  const run = () => simulateCluster(Presets.simulated(), scenario, { application: shipping })
  const first = await run()
  expect(first.violations, first.trace.slice(-40).join("\n")).toEqual([])
  expect(first.counts).toMatchObject({ kill: 1, "at writing": 1, "at sent": 2 })
  // The client reconnects by itself, so no process has crashed.
  expect(first.trace.filter((line) => line.includes("exits because"))).toEqual([])
  expect((await run()).trace).toEqual(first.trace)
})
