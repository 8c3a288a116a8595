/**
 * For random schemas, compatible changes and values, DuckDB and pyarrow read back what was published.
 */
import { execFileSync } from "node:child_process"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { framed } from "@effectmq/registry/payloads/Frame"
import { parseSchema } from "@effectmq/registry/formats/parseSchema"
import * as fc from "fast-check"
import { afterAll, beforeAll, expect, it } from "vitest"
import { BrokerProcess } from "../../support/BrokerProcess.js"
import { isFull } from "../../support/Full.js"
import { adminOf, producerAt } from "../../support/Pipelines.js"
import { installed } from "../installs.mjs"
import { evolutions, recordsOf, schemaOf } from "./RandomSchemas.js"

let broker: BrokerProcess

beforeAll(async () => {
  broker = await BrokerProcess.start({ hasAllProtocols: true, settings: { "auth.allowAnonymous": true } })
})
afterAll(() => broker?.remove())

const readBack = (bases: ReadonlyArray<string>): Array<Record<string, Array<Record<string, unknown>>>> => {
  const env = { ...process.env, TZ: "UTC", PYTHONPATH: join(installed("registry-python"), "python") }
  const script = fileURLToPath(new URL("read_values.py", import.meta.url))
  return JSON.parse(execFileSync("python3", [script, ...bases], { env, maxBuffer: 2 ** 28 }).toString())
}

it.each(["AVRO", "PROTOBUF", "JSON"] as const)("%s", async (type) => {
  const [admin, producer] = [adminOf(broker), await producerAt(broker.kafkaPort)]
  const seed = isFull ? Date.now() : 1
  const topics = []
  for (const [at, evolution] of (await fc.sample(evolutions(type), { seed, numRuns: isFull ? 200 : 30 })).entries()) {
    const topic = `${type}-${at}`
    await admin.put(`topics/${topic}`, { partitions: 1 })
    const rows = []
    for (const version of [1, 2] as const) {
      const schema = schemaOf(evolution, version)
      const { id } = await admin.call("POST", `schemas/${topic}-value/versions`, { type, schema })
      const parsed = parseSchema({ type, schema, dependencies: [] })
      const records = await fc.sample(recordsOf(evolution, version), { seed: seed + at, numRuns: 15 })
      const payloads = records.map(({ value }) => framed(id, parsed.encode(value, true)))
      await producer.send({ topic, messages: payloads.map((value) => ({ value })) })
      rows.push(
        ...records.map(({ cells, hasMore }, row) => ({ cells, raw: hasMore ? payloads[row].toString("hex") : undefined }))
      )
    }
    const base = join(broker.dataDir, topic)
    for (const format of ["parquet", "arrow"]) {
      const answer = await fetch(`${broker.adminUrl}/api/v1/topics/${topic}/export?format=${format}`)
      writeFileSync(`${base}.${format}`, Buffer.from(await answer.arrayBuffer()))
    }
    topics.push({ base, rows, schema: schemaOf(evolution, 2) })
  }
  for (const [at, readers] of readBack(topics.map(({ base }) => base)).entries()) {
    for (const [reader, rows] of Object.entries(readers)) {
      const seen = rows.map((row) => ({
        cells: Object.fromEntries(Object.entries(row).filter(([name]) => !name.startsWith("_"))),
        raw:
          row["_value"] === null
            ? (row["_value_bytes"] as string | null)?.slice(6)
            : Buffer.from(String(row["_value"])).toString("hex")
      }))
      expect(seen, `${reader}, seed ${seed}, ${topics[at].schema}`).toEqual(topics[at].rows)
    }
  }
})
