/**
 * The Parquet sink through `kill -9`, to a folder and to MinIO. DuckDB counts.
 */
import { mkdirSync, readdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { ObjectStore } from "@effectmq/storage/ObjectStore"
import * as S3ObjectStore from "@effectmq/storage/objectStores/s3/S3ObjectStore"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished } from "vitest"
import { BrokerProcess } from "../../support/BrokerProcess.js"
import { adminOf, producerAt } from "../../support/Pipelines.js"
import { minioKeys, startMinio } from "../s3/MinioServer.js"
import { python } from "./python.js"

const perRound = 6000
const rounds = 4
/** Each batch becomes so many files, between which the broker can die. */
const hours = 30

const download = (endpoint: string, folder: string) =>
  Effect.gen(function* () {
    const store = yield* ObjectStore
    mkdirSync(folder)
    const { next, objects } = yield* store.list("date=")
    expect(next).toBeUndefined()
    for (const [at, { key }] of objects.entries()) writeFileSync(join(folder, `${at}.parquet`), (yield* store.get(key)).bytes)
  }).pipe(
    Effect.provide(
      S3ObjectStore.layer({ endpoint, bucket: "lake", prefix: "a/b", credentials: { source: "keys", ...minioKeys } })
    ),
    Effect.runPromise
  )

it("writes each committed record exactly once", async () => {
  const minio = await startMinio()
  onTestFinished(() => minio.stop())
  await minio.put("/lake")
  const broker = await BrokerProcess.start({ hasAllProtocols: true })
  onTestFinished(() => broker.remove())
  const [admin, folder] = [adminOf(broker), join(broker.dataDir, "folder")]
  await admin.put("topics/events", { partitions: 2 })
  const targets = {
    folder: { folder },
    bucket: { s3: { endpoint: minio.endpoint, bucket: "lake", prefix: "a/b", ...minioKeys } }
  }
  const create = (name: keyof typeof targets) =>
    admin.put(`connectors/${name}`, { type: "parquet", topic: "events", flushSeconds: 1, ...targets[name] })
  await Promise.all([create("folder"), create("bucket")])

  for (let round = 0; round < rounds; round++) {
    const producer = await producerAt(broker.kafkaPort, { transactionalId: `t${round}`, idempotent: true })
    for (const isAborted of [true, false]) {
      const transaction = await producer.transaction()
      const messages = Array.from({ length: perRound }, (_, at) => ({
        value: isAborted ? "aborted" : String(round * perRound + at),
        partition: at % 2,
        timestamp: String(1_700_000_000_000 + ((at >> 1) % hours) * 3_600_000)
      }))
      await transaction.send({ topic: "events", messages })
      await (isAborted ? transaction.abort() : transaction.commit())
    }
    await producer.disconnect()
    await admin.status(`connectors/${round % 2 === 0 ? "folder" : "bucket"}`, ({ sent }) => sent > 0, 60_000)
    await broker.kill9()
    await broker.start()
  }
  // Its position is gone with it.
  await admin.call("DELETE", "connectors/folder")
  await create("folder")
  const producer = await producerAt(broker.kafkaPort)
  await producer.send({
    topic: "events",
    messages: [0, 1].map((partition) => ({ partition, value: String(rounds * perRound + partition) }))
  })
  for (const name of Object.keys(targets))
    await admin.status(`connectors/${name}`, ({ lag, sent }) => lag === 0 && sent >= 2, 120_000)

  await download(minio.endpoint, join(broker.dataDir, "bucket"))
  const total = rounds * perRound + 2
  for (const name of Object.keys(targets)) {
    const query = `SELECT count(*), count(DISTINCT _value), max(_value::int) FROM '${name}/**/*.parquet'`
    expect(await python(`import duckdb; print(duckdb.sql("${query}").fetchall()[0])`, broker.dataDir)).toBe(
      `(${total}, ${total}, ${total - 1})`
    )
  }
  expect(readdirSync(join(folder, "date=2023-11-15"))).toHaveLength(24)
})
