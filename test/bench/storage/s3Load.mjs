/**
 * The object engine over S3, and the same client library without it. `node s3Load.mjs '{"kind": "append" | "read", ...}'` prints a line of
 * JSON: MiB a second of both.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { tuneV8 } from "@effectmq/server/memory/V8Tuning"
import * as ObjectEngine from "@effectmq/storage/ObjectEngine"
import { ObjectStore } from "@effectmq/storage/ObjectStore"
import * as S3ObjectStore from "@effectmq/storage/objectStores/s3/S3ObjectStore"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"

const { kind, port, durationMs, warmUpMs, producers, recordBytes, recordsPerBatch, window, readBytes } = JSON.parse(
  process.argv[2]
)
const mebibyte = 1024 * 1024
const options = { durability: "fsync", cleanup: "delete" }

Effect.runFork(Effect.scoped(Effect.andThen(tuneV8, Effect.never)))

const storeLayer = S3ObjectStore.layer({
  endpoint: `http://127.0.0.1:${port}`,
  bucket: "bench",
  credentials: { source: "keys", accessKeyId: "key", secretAccessKey: "secret" }
})

/** Runs with an engine and its store; both are closed after. */
const over = async (use) => {
  const scope = Effect.runSync(Scope.make())
  const layer = Layer.provideMerge(ObjectEngine.layer({ name: "s3" }), storeLayer)
  const context = await Effect.runPromise(Layer.buildWithScope(layer, scope))
  try {
    return await use(Context.get(context, ShardEngine), Context.get(context, ObjectStore))
  } finally {
    await Effect.runPromise(Scope.close(scope, Exit.void))
  }
}

const builder = new RecordBatchBuilder()
for (let index = 0; index < recordsPerBatch; index++) builder.append(Date.now(), undefined, Buffer.alloc(recordBytes, index))
const template = builder.finish()

const openShard = (engine, topic) => Effect.runPromise(engine.open({ tenant: "default", topic, partition: 0 }, options))

let slab = Buffer.alloc(0)

/** Batches lie in larger buffers, as those do that come through a socket. */
const batch = () => {
  if (slab.length < template.length) slab = Buffer.allocUnsafeSlow(mebibyte)
  const copy = slab.subarray(0, template.length)
  slab = slab.subarray(template.length)
  template.copy(copy)
  return copy
}

const append = (shard) =>
  new Promise((resolve, reject) => {
    shard.append(batch(), (error) => (error === undefined ? resolve() : reject(error)))
  })

/** So many at once, until time is up; MiB a second of what was done after the warm-up, and how long each took. */
const rate = async (count, bytes, run) => {
  const startMs = performance.now() + warmUpMs
  const endMs = startMs + durationMs
  const tookMs = []
  const worker = async (_, index) => {
    for (let turn = 0; performance.now() < endMs; turn++) {
      const beganMs = performance.now()
      await run(index, turn)
      const nowMs = performance.now()
      if (nowMs >= startMs && nowMs < endMs) tookMs.push(nowMs - beganMs)
    }
  }
  await Promise.all(Array.from({ length: count }, worker))
  tookMs.sort((a, b) => a - b)
  return { value: (tookMs.length * bytes) / mebibyte / (durationMs / 1000), p99: tookMs[Math.floor(tookMs.length * 0.99)] }
}

const appends = async () => {
  const ours = await over(async (engine) => {
    const shards = await Promise.all(Array.from({ length: producers }, (_, index) => openShard(engine, `topic-${index}`)))
    return rate(producers * window, template.length, (index) => append(shards[index % producers]))
  })
  // Each is a new object, as those of the engine are: the server has to find room for it.
  const bytes = Buffer.alloc(8 * mebibyte, "bare")
  const bare = await over((_, store) =>
    rate(4, bytes.length, (index, turn) => Effect.runPromise(store.put(`bare/${index}-${turn}`, bytes)))
  )
  return { here: ours.value, p99Ms: ours.p99, there: bare.value }
}

const seconds = async (run) => {
  const startMs = performance.now()
  await run()
  return (performance.now() - startMs) / 1000
}

const reads = async () => {
  await over(async (engine) => {
    const shard = await openShard(engine, "cold")
    const worker = async () => {
      while (shard.endOffset() < readBytes / recordBytes) await append(shard)
    }
    await Promise.all(Array.from({ length: 1000 }, worker))
    await Effect.runPromise(engine.clean)
  })
  let size = 0
  const ours = await over(async (engine) => {
    const shard = await openShard(engine, "cold")
    return seconds(async () => {
      for (let offset = 0; offset < shard.committedOffset();) {
        const { batches, nextOffset } = await Effect.runPromise(shard.read(offset, { bytesMax: mebibyte }))
        for (const batch of batches) size += batch.length
        offset = nextOffset
      }
    })
  })
  const bare = await over(async (_, store) => {
    const { objects } = await Effect.runPromise(store.list("segments/default/cold/"))
    const ranges = objects.flatMap(({ key, sizeBytes }) =>
      Array.from({ length: Math.ceil(sizeBytes / (4 * mebibyte)) }, (_, index) => [key, index * 4 * mebibyte])
    )
    const worker = async () => {
      for (let range = ranges.shift(); range !== undefined; range = ranges.shift())
        await Effect.runPromise(store.get(range[0], { start: range[1], end: range[1] + 4 * mebibyte }))
    }
    return seconds(() => Promise.all(Array.from({ length: 4 }, worker)))
  })
  return { here: size / mebibyte / ours, there: size / mebibyte / bare }
}

process.stdout.write(`${JSON.stringify(await (kind === "append" ? appends() : reads()))}\n`)
process.exit(0)
