/**
 * The ways in which an object store makes a broker hold memory: topics in S3, topics with a tier, and Iceberg tables.
 */
import { randomBytes } from "node:crypto"
import { startMemoryCatalog } from "../../support/startMemoryCatalog.js"
import { type Cause, range, receipts } from "./Cause.js"
import { produceFlood } from "./kafkaCauses.js"
import type { World } from "./World.js"

const partitions = 24

/** Fills half of the limit. Each partition has its own producer, and gets requests of about 800 KB. Returns the numbers of the acknowledged records. */
const fill = async (world: World, topic: string) => {
  const producers = await Promise.all(range(partitions).map(() => world.producer()))
  const filling = randomBytes(800_000)
  return world.repeat(partitions, Number.POSITIVE_INFINITY, async (number) => {
    const [value, partition] = [Buffer.from(filling), number % partitions]
    value.writeUInt32BE(number)
    await producers[partition].send({ topic, messages: [{ value, partition }] })
    return 2 * value.length
  })
}

/** After a crash nothing is cached. A consumer with default settings then reads all partitions from their beginning. */
const readAfterCrash = async (world: World, topic: string, acknowledged: ReadonlyArray<number>) => {
  await world.crash()
  const received = receipts(world, acknowledged)
  await world.consume(topic, topic, received.add)
  return async () => {
    await received.all()
    await world.admin("DELETE", `topics/${topic}`)
  }
}

export const backlogInS3: Cause = async (world) => {
  const topic = world.newName()
  await world.admin("PUT", `topics/${topic}`, { partitions, engine: "s3" })
  return readAfterCrash(world, topic, await fill(world, topic))
}

export const backlogInTier: Cause = async (world) => {
  const topic = world.newName()
  await world.admin("PUT", `topics/${topic}`, { partitions, settings: [{ key: "remote.storage.enable", value: "true" }] })
  const acknowledged = await fill(world, topic)
  const hasMoved = async () => {
    const all: Array<{ localStartOffset?: number }> = await world.admin("GET", `topics/${topic}/partitions`)
    return all.every(({ localStartOffset = 0 }) => localStartOffset > 0)
  }
  await world.until(hasMoved, "the tier has records of every partition")
  return readAfterCrash(world, topic, acknowledged)
}

/** Several connectors begin on the same backlog, each with its own table in the bucket. The first must commit all of it. */
export const icebergBacklog: Cause = async (world) => {
  const [topic, producer, catalog] = [world.newName(), await world.producer(), await startMemoryCatalog(world)]
  await world.admin("PUT", `topics/${topic}`, { partitions: 4 })
  let sentCount = 0
  const spread = (messages: Array<{ value: Buffer }>) => messages.map(({ value }) => ({ value, partition: sentCount++ % 4 }))
  const count = await produceFlood(world, (messages) => producer.send({ topic, messages: spread(messages) }), 1 / 4)
  const paths = range(4).map((at) => `connectors/${topic}${at}`)
  const connector = { type: "parquet", topic, start: "earliest", flushSeconds: 1, s3: { ...world.bucket, prefix: "lake" } }
  for (const [at, path] of paths.entries())
    await world.admin("PUT", path, { ...connector, iceberg: { catalog, table: `tests.table${at}` } })
  let status: { readonly sent?: number } | undefined
  const hasCommitted = (wanted: number) =>
    world.until(
      async () => {
        status = (await world.admin("GET", paths[0])).status
        return (status?.sent ?? 0) >= wanted
      },
      () => `the first connector commits ${wanted} records: ${JSON.stringify(status)}`
    )
  await hasCommitted(count / 4)
  return async () => {
    for (const path of paths.slice(1)) await world.admin("DELETE", path)
    await hasCommitted(count)
    for (const path of [paths[0], `topics/${topic}`]) await world.admin("DELETE", path)
  }
}
