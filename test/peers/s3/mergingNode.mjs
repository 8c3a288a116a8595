/**
 * A node for mergingKills.ts: the object engine over S3 or Azure, appending to its topics until it is fenced or killed.
 * It reports each acknowledged record, and each request that belongs to a merge.
 */
import * as ObjectEngine from "@effectmq/storage/ObjectEngine"
import { ObjectStore } from "@effectmq/storage/ObjectStore"
import * as AzureObjectStore from "@effectmq/storage/objectStores/azure/AzureObjectStore"
import * as S3ObjectStore from "@effectmq/storage/objectStores/s3/S3ObjectStore"
import { append, idOf, run, start } from "@effectmq/testing/engines/EngineHarness"
import * as Context from "effect/Context"
import * as Layer from "effect/Layer"

const { engine: engineOptions, store: storeOptions, topics } = JSON.parse(process.argv[2])

const reported = (store) => {
  const report = (verb, key) => process.send({ request: `${verb} ${key}` })
  return {
    put: (key, ...rest) => {
      report("put", key)
      return store.put(key, ...rest)
    },
    deleteMany: (keys) => {
      report("delete", keys[0])
      return store.deleteMany(keys)
    },
    ...Object.fromEntries(["putLarge", "get", "head", "list"].map((verb) => [verb, store[verb].bind(store)]))
  }
}
const adapter = "container" in storeOptions ? AzureObjectStore : S3ObjectStore
const store = Layer.flatMap(adapter.layer(storeOptions), (context) =>
  Layer.succeed(ObjectStore, reported(Context.get(context, ObjectStore)))
)
const running = await start(Layer.provide(ObjectEngine.layer(engineOptions), store))

process.on("disconnect", () => process.exit())
process.on("message", ({ remove }) => run(running.engine.remove(idOf(remove))).then(() => process.send({ removed: remove })))

await Promise.all(
  topics.map(async (topic, index) => {
    const shard = await running.open(topic)
    for (let count = 0; ; count++) {
      const value = `<${topic}:${process.pid}.${count}>`
      const offset = await append(shard, [{ key: "k", value: value.padEnd(index === 0 ? 700 : 0) }]).catch(() => undefined)
      if (offset === undefined) return
      process.send({ topic, offset, value })
    }
  })
)
process.send({ isFenced: true })
