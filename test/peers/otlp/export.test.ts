/**
 * What a broker exports, read by the official types of OTLP.
 */
import { execFileSync } from "node:child_process"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { expect, it, onTestFinished } from "vitest"
import { clientsOf, confirmed } from "../../conformance/PipelineClients.js"
import { BrokerProcess } from "../../support/BrokerProcess.js"
import { MockCollector } from "../../support/MockCollector.js"
import { installed } from "../installs.mjs"

it("spans of every kind are valid OTLP", async () => {
  const collector = await MockCollector.start()
  const settings = { "tracing.url": collector.url, "tracing.sampleRatio": 1 }
  const environment = { OTEL_RESOURCE_ATTRIBUTES: "service.name=named,site=north" }
  const broker = await BrokerProcess.start({ hasAllProtocols: true, settings, environment })
  const clients = clientsOf(broker)
  onTestFinished(async () => {
    await clients.close()
    await broker.remove()
    collector.stop()
  })
  await clients.api("PUT", "topics/t", { mqttFilter: "t/#" })
  await clients.subscribe("t/#")
  await clients.consume("t")
  await (await clients.producer()).send({ topic: "t", messages: [{ key: "ü", value: "v" }] })
  const channel = await clients.amqp()
  await channel.assertQueue("full", { maxLength: 0, overflow: "reject-publish" })
  await confirmed(channel, "", "full", "v")
  for (const name of ["ack t", "ack t/ü", "publish amq.default"]) await collector.span(name)

  const input = collector.requests.map(({ body }) => body).join("\n")
  const env = { ...process.env, PYTHONPATH: join(installed("otlp-types"), "python") }
  const script = fileURLToPath(new URL("read_export.py", import.meta.url))
  const spans: ReadonlyArray<Record<string, unknown>> = JSON.parse(execFileSync("python3", [script], { input, env }).toString())
  const named = (name: string) => spans.find((span) => span["name"] === name)
  expect(spans).toHaveLength(collector.spans.length)
  for (const span of spans) {
    expect(span).toMatchObject({
      idSizes: [16, 8],
      isOrdered: true,
      hasUniqueKeys: true,
      attributes: { "service.name": "named" }
    })
  }
  expect(named("publish t")).toMatchObject({
    parentSpanId: "",
    kind: "SPAN_KIND_CONSUMER",
    status: "STATUS_CODE_UNSET",
    attributes: { "messaging.system": "kafka", "messaging.kafka.offset": 0, "messaging.destination.partition.id": "0" }
  })
  expect(named("deliver t/ü")).toMatchObject({ parentSpanId: named("publish t")?.["spanId"], kind: "SPAN_KIND_PRODUCER" })
  expect(named("ack t")).toMatchObject({
    attributes: { "messaging.operation.type": "settle", "messaging.consumer.group.name": "t" }
  })
  expect(named("publish amq.default")).toMatchObject({ status: "STATUS_CODE_ERROR", attributes: { "error.type": "refused" } })
  expect(named("PUT /api/v1/topics/:name")).toMatchObject({
    kind: "SPAN_KIND_SERVER",
    attributes: { "http.response.status_code": 201 }
  })
})
