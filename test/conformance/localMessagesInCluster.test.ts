/**
 * `LocalMessages` on the nodes of a cluster whose shard groups move.
 */
import * as Fiber from "effect/Fiber"
import * as LocalMessages from "@effectmq/server/LocalMessages"
import * as Effect from "effect/Effect"
import * as Queue from "effect/Queue"
import * as Schedule from "effect/Schedule"
import * as Stream from "effect/Stream"
import { expect, it, onTestFinished } from "vitest"
import { freePort } from "../support/BrokerProcess.js"
import { startInProcess } from "./broker.js"

it("a subscription gets the messages of other nodes, and fails when its shard group leaves", { timeout: 180_000 }, async () => {
  const ports = [await freePort(), await freePort(), await freePort()]
  const shared = {
    "cluster.nodes": ports.map((port, at) => `${at + 1}@127.0.0.1:${port}`).join(","),
    "cluster.groupsPerNode": 1,
    "kafka.tcp.port": 0,
    "amqp.tcp.port": 0
  }
  const nodes = await Promise.all(
    ports.map((port, at) => startInProcess({ ...shared, "node.id": at + 1, "cluster.rpc.port": port }))
  )
  onTestFinished(async () => void (await Promise.all(nodes.map(({ stop }) => stop()))))
  const [here, there] = nodes
  const admin = `http://127.0.0.1:${there.adminPort}/api/v1/cluster`
  const owners = async () =>
    ((await (await fetch(`${admin}/groups`)).json()) as Array<{ owner: number }>).map(({ owner }) => owner).sort()
  await expect.poll(owners, { timeout: 90_000 }).toEqual([1, 2, 3])

  const onceActive = Effect.retry(Schedule.spaced(100))
  const publish = (topic: string, retain: boolean) =>
    Effect.provide(LocalMessages.publish(topic, "on", { retain }), there.context)
  const retained = [..."abcdefgh"].map((name) => `lamps/${name}`)
  const program = Effect.gen(function* () {
    for (const topic of retained) yield* onceActive(publish(topic, true))
    const topics = yield* Queue.unbounded<string>()
    const messages = yield* onceActive(LocalMessages.subscribe("lamps/+"))
    yield* publish("lamps/live", false)
    const failure = yield* Effect.forkChild(Effect.flip(Stream.runForEach(messages, ({ topic }) => Queue.offer(topics, topic))))
    expect([...(yield* Queue.takeN(topics, retained.length))].sort()).toEqual(retained)
    expect(yield* Queue.take(topics)).toBe("lamps/live")

    const request = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify({ nodeId: 1 }) }
    expect((yield* Effect.promise(() => fetch(`${admin}/drain`, request))).status).toBe(200)
    expect(yield* Fiber.join(failure)).toMatchObject({ reason: "interrupted" })
  })
  await Effect.runPromise(Effect.provide(Effect.scoped(program), here.context))
})
