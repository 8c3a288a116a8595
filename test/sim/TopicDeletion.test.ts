/** The deletion of a topic in an object store, on simulated time, with a crash of its owner at each request. */
import { storedName } from "@effectmq/cluster/sharedStores/SharedEngine"
import { SharedStores } from "@effectmq/cluster/sharedStores/SharedStores"
import * as TopicKeeper from "@effectmq/cluster/partitions/TopicKeeper"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import { deletedTopics } from "@effectmq/schemas/metadata/DeletedTopic"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { markerOf } from "@effectmq/storage/shards/MoveMarker"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import { append, idOf, plainOptions, readAll, run } from "@effectmq/testing/engines/EngineHarness"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import { expect, it } from "vitest"
import { type ObjectNode, ObjectWorld } from "../../packages/storage/test/ObjectWorld.js"

const minuteMs = 60_000
const intervals = { cleanIntervalMs: minuteMs, sharedMsMax: 60 * minuteMs, sweepIntervalMs: 5 * minuteMs }

/** The metadata are in the driver's process, so they survive the crash of a node. */
const setUp = async (objects: ObjectWorld) => {
  const started = await objects.world.root.start(MetadataStore.layerMemory())
  if (Exit.isFailure(started)) throw new Error("the metadata did not start")
  const provided = <A, E>(effect: Effect.Effect<A, E, Metadata | Controller>) => Effect.provide(effect, started.value)
  const [metadata, controller] = await run(provided(Effect.all([Metadata, Controller])))
  const stamped = () => run(stamp)
  return {
    provided,
    pendingCount: () => Definitions.count(metadata.image(), deletedTopics, "default"),
    create: async (name: string, engine = "s3") => {
      await run(controller.submit({ _tag: "CreateTopic", ...(await stamped()), tenant: "default", name, engine, partitions: 2 }))
      return topicOf(metadata.image(), "default", name) as Topic
    },
    delete: async (name: string) =>
      run(controller.submit({ _tag: "DeleteTopic", ...(await stamped()), tenant: "default", name })),
    finishOn: (node: ObjectNode) => {
      const stores = new SharedStores(1)
      const engine = stores.add(Layer.succeed(ShardEngine, node.engine)) as Layer.Layer<ShardEngine>
      void node.process.run(provided(Layer.launch(Layer.provide(stores.finishingDeletions, engine))))
    }
  }
}

const idsOf = (topic: Topic) => [0, 1].map((partition) => idOf(storedName(topic), partition))

/** The first partition gets a segment, and the second a run in a shared object. */
const fill = (node: ObjectNode, topic: Topic, text: string) =>
  node.run(async () => {
    const definition = { tenant: "default", topic: storedName(topic), definition: { clusterId: "", topic } }
    await run(node.engine.definitions?.put(definition) ?? Effect.void)
    for (const id of idsOf(topic)) {
      const value = text.padEnd(id.partition === 0 ? 3000 : 0)
      await append(await run(node.engine.open(id, plainOptions)), [{ key: "k", value }])
    }
  })

/** Returns whether the deletion had so many requests. */
const withCrash = (nth: number, crashing: "the owner" | "the node that finishes it"): Promise<boolean> => {
  const objects = new ObjectWorld()
  const { world } = objects
  return world.run(async () => {
    const cluster = await setUp(objects)
    let node = await objects.start(intervals)
    const [deleted, kept] = [await cluster.create("orders"), await cluster.create("kept")]
    // A restored cluster does not know the topics that were created after its backup.
    const unknown = { ...kept, name: "unknown" }
    await fill(node, deleted, "<deleted>")
    await fill(node, kept, "<kept>")
    await node.run(() => run(node.engine.open(markerOf(idOf("orders")), plainOptions)))
    await world.sleep(1.5 * minuteMs)
    expect(objects.holding("<deleted>")).toEqual([expect.stringMatching(/\/s1-/), expect.stringMatching(/^segments/)])
    await cluster.delete("orders")
    const successor = await cluster.create("orders")
    const restart = async () => {
      node.process.kill()
      node = await objects.start(intervals)
      for (const id of idsOf(kept)) await node.run(() => run(node.engine.open(id, plainOptions)))
      cluster.finishOn(node)
    }
    if (crashing !== "the owner") await restart()
    let count = 0
    objects.treat = (request) => {
      if (!/orders|__moving/.test(request.key) || ++count !== nth) return undefined
      request.node.process.kill()
      return "error"
    }
    const { engine, process } = node
    if (crashing === "the owner") await process.run(Effect.forEach(idsOf(deleted), (id) => engine.remove(id)))
    else await world.sleep(3 * minuteMs)
    objects.treat = () => undefined
    await restart()
    await fill(node, successor, "<successor>")
    await fill(node, unknown, "<unknown>")
    await world.sleep(12 * minuteMs)
    const left = objects.keys(new RegExp(`${storedName(deleted)}|__moving`))
    expect([left, objects.holding("<deleted>"), cluster.pendingCount()], `request ${nth}`).toEqual([[], [], 0])
    for (const id of [kept, successor, unknown].flatMap(idsOf))
      expect(await node.run(async () => readAll(await run(node.engine.open(id, plainOptions))))).toHaveLength(1)
    return count >= nth
  })
}

it.each(["the owner", "the node that finishes it"] as const)(
  "leaves no object of a deleted topic if %s crashes at any request",
  async (crashing) => {
    let nth = 1
    while (await withCrash(nth, crashing)) nth++
    expect(nth).toBeGreaterThan(5)
  }
)

it("remembers a deletion through an outage of the store, and does not open the topic again meanwhile", () => {
  const objects = new ObjectWorld()
  return objects.world.run(async () => {
    const cluster = await setUp(objects)
    const node = await objects.start(intervals)
    await fill(node, await cluster.create("orders"), "<deleted>")
    await cluster.create("local", "file")
    for (const name of ["orders", "local"]) await cluster.delete(name)
    const openAll = Effect.provideService(TopicKeeper.openAll, ShardEngines.ShardEngines, ShardEngines.make([node.engine]))
    expect(await node.run(() => run(cluster.provided(openAll)))).toEqual([])
    objects.treat = () => "error"
    cluster.finishOn(node)
    await objects.world.sleep(15 * minuteMs)
    expect(cluster.pendingCount()).toBe(1)
    objects.treat = () => undefined
    await objects.world.sleep(2 * minuteMs)
    expect([cluster.pendingCount(), objects.keys(/orders/), objects.holding("<deleted>")]).toEqual([0, [], []])
  })
})
