/**
 * The ways in which exports and Parquet connectors make a node hold memory.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { parquetMetadata } from "hyparquet"
import { type Cause, range, unreadResponses } from "./Cause.js"
import { produceFlood } from "./kafkaCauses.js"
import type { World } from "./World.js"

const formats = ["parquet", "arrow", "jsonl"]

const rowsOf = (file: Uint8Array): number => Number(parquetMetadata(Uint8Array.from(file).buffer).num_rows)

/** A topic whose records take a quarter of the limit. */
const filledTopic = async (world: World) => {
  const [topic, producer] = [world.newName(), await world.producer()]
  await world.admin("PUT", `topics/${topic}`, { partitions: 1 })
  return { topic, count: await produceFlood(world, (messages) => producer.send({ topic, messages }), 1 / 4) }
}

/** Waits until a Parquet export has at least `count` rows. */
export const isExported = (world: World, topic: string, count: number): Promise<void> => {
  const rowCount = () => world.download(`topics/${topic}/export?format=parquet`).then(rowsOf)
  return world.until(async () => (await rowCount().catch(() => 0)) >= count, `an export has all ${count} records`)
}

/** Exports of every format are read at once, and further ones are not read at all. */
export const simultaneousExports: Cause = async (world) => {
  const { count, topic } = await filledTopic(world)
  await Promise.allSettled(range(6).map((at) => world.download(`topics/${topic}/export?format=${formats[at % 3]}`)))
  const headers = `host: 127.0.0.1\r\nauthorization: ${world.nodes[0].adminHeaders["authorization"]}`
  const get = `GET /api/v1/topics/${topic}/export?format=jsonl HTTP/1.1\r\n${headers}\r\n\r\n`
  const hangUp = await unreadResponses(world, [world.nodes[0].adminPort], Buffer.from(get))
  return async () => {
    await hangUp()
    await isExported(world, topic, count)
    await world.admin("DELETE", `topics/${topic}`)
  }
}

/** Several connectors begin on the same backlog. The first must write all of it. */
export const parquetBacklog: Cause = async (world) => {
  const { count, topic } = await filledTopic(world)
  const lake = mkdtempSync(join(tmpdir(), "effectmq-lake-"))
  world.onStop(() => rmSync(lake, { recursive: true, force: true }))
  const paths = range(6).map((at) => `connectors/${topic}${at}`)
  const connector = { type: "parquet", topic, start: "earliest", flushSeconds: 1 }
  for (const [at, path] of paths.entries()) await world.admin("PUT", path, { ...connector, folder: join(lake, String(at)) })
  const rowsByFile = new Map<string, number>()
  const writtenCount = () => {
    for (const name of readdirSync(lake, { recursive: true, encoding: "utf8" })) {
      if (/^0\/date=.*\.parquet$/.test(name) && !rowsByFile.has(name))
        rowsByFile.set(name, rowsOf(readFileSync(join(lake, name))))
    }
    return [...rowsByFile.values()].reduce((sum, rows) => sum + rows, 0)
  }
  await world.until(() => writtenCount() >= count / 4, "the first connector has written a quarter")
  return async () => {
    for (const path of paths.slice(1)) await world.admin("DELETE", path)
    await world.until(
      () => writtenCount() >= count,
      () => `all ${count} acknowledged records are in files, but only ${writtenCount()} are`
    )
    for (const path of [paths[0], `topics/${topic}`]) await world.admin("DELETE", path)
  }
}
