/**
 * Current releases of librdkafka and of the Java client against EffectMQ.
 */
import { execFile } from "node:child_process"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import { afterAll, beforeAll, expect, it } from "vitest"
import { codecs } from "../../../packages/kafka/test/support/batches.js"
import { RawKafkaClient } from "../../conformance/RawKafkaClient.js"
import { installed } from "../installs.mjs"
import { runTool, startEffectMq } from "./KafkaPeer.js"

let ours: Awaited<ReturnType<typeof startEffectMq>>
beforeAll(async () => {
  ours = await startEffectMq()
})
afterAll(() => ours?.stop())

it("librdkafka reads what compaction leaves of its batches, and asks for telemetry once per client", async () => {
  const script = fileURLToPath(new URL("librdkafka_client.py", import.meta.url))
  const env = { ...process.env, PYTHONPATH: join(installed("librdkafka"), "python") }
  const { stdout } = await promisify(execFile)("python3", [script, `127.0.0.1:${ours.port}`], { env, timeout: 120_000 })
  expect(JSON.parse(stdout)).toEqual(
    codecs.flatMap((codec) => [
      [codec, "199"],
      [`no-${codec}`, null]
    ])
  )
  const metrics = await (await fetch(`${ours.broker.adminUrl}/metrics`)).text()
  const requests = (api: string) => Number(new RegExp(`api="${api}".*} (\\d+)`).exec(metrics)?.[1])
  expect(requests("GetTelemetrySubscriptions")).toBeGreaterThan(0)
  expect(requests("GetTelemetrySubscriptions")).toBeLessThanOrEqual(requests("ApiVersions"))
})

it.each(codecs)("batches of the Java producer with compression %s are taken", async (codec) => {
  const lines = Array.from({ length: 2000 }, (_, index) => `${`${index} `.repeat(100)}\n`).join("")
  const options = ["--topic", codec, "--compression-codec", codec, "--batch-size", "500000"]
  await runTool("org.apache.kafka.tools.ConsoleProducer", ["--bootstrap-server", `127.0.0.1:${ours.port}`, ...options], lines)
  const client = await RawKafkaClient.open(ours.port)
  const { topics } = await client.call("ListOffsets", 7, { topics: [{ name: codec, partitions: [{ timestamp: -1 }] }] })
  client.socket.destroy()
  expect(topics[0].partitions[0].offset).toBe(2000)
})
