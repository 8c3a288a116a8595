import { Connector, type ConnectorOptions } from "@effectmq/schemas/metadata/Connector"
import { Rule } from "@effectmq/schemas/metadata/Rule"
import * as Schema from "effect/Schema"
import { expect, it } from "vitest"
import { connectorProblem } from "../src/definitions/core/connectorProblem.js"
import { referencesIn, withoutSecrets, withSecrets } from "../src/definitions/core/secrets.js"
import { byPeriod } from "../src/connectors/parquet.js"

const run = { run: "0123456789ab", startOffsets: { 3: [0, 17] } }
const common = { user: "u", deadLetterTopic: "dead", isPaused: true }
const content = { payload: "${.}", schema: "s", headers: { a: "b" } }

/** As 0.6.0 stores them. */
const stored: ReadonlyArray<ConnectorOptions> = [
  {
    type: "webhook",
    url: "https://u:SECRET@h/SECRET/${topic}?k=SECRET",
    method: "PUT",
    headers: { a: "SECRET" },
    body: "SECRET",
    timeoutSeconds: 1,
    attemptsMax: 2,
    topic: "t",
    ...common
  },
  {
    type: "mqtt",
    url: "mqtts://SECRET@h",
    clientId: "c",
    version: "5",
    remotePrefix: "r/",
    subscribe: ["a/#"],
    localPrefix: "l/",
    filter: "b/#"
  },
  { type: "shovel", from: { url: "amqp://u:SECRET@h/v", exchange: "x", routingKey: "#" }, to: { queue: "q" }, prefetch: 5 },
  { type: "parquet", folder: "/data", schema: "s", partitionBy: "day", flushSeconds: 5 },
  {
    type: "parquet",
    s3: { endpoint: "https://h", region: "r", bucket: "b", prefix: "p", accessKeyId: "SECRET", secretAccessKey: "SECRET" }
  }
]

it("reads the definitions that 0.6.0 stores", () => {
  const actions = [
    { to: "mqtt", topic: "a", qos: 1, retain: true, ...content },
    { to: "topic", topic: "a", key: "k" },
    { to: "exchange", exchange: "x", routingKey: "k" },
    { to: "queue", queue: "q" },
    { to: "connector", connector: "c", key: "k" }
  ]
  const rule = { sql: 'SELECT * FROM "#"', actions, ...common, ...run }
  expect(Schema.decodeUnknownSync(Rule)(rule)).toEqual(rule)
  for (const options of stored) expect(Schema.decodeUnknownSync(Connector)({ options, ...run })).toEqual({ options, ...run })
})

it("shows no secret, and does not take what it shows for one", () => {
  for (const options of stored) {
    expect(connectorProblem(options)).toBeUndefined()
    expect(JSON.stringify(withoutSecrets(options))).not.toContain("SECRET")
  }
  expect(connectorProblem(withoutSecrets(stored[0]))).toContain("provide it again")
})

it("takes a reference wherever a secret stands", () => {
  for (const options of stored) {
    const referring = JSON.parse(JSON.stringify(options).replaceAll("SECRET", "${env:A}"))
    expect(withSecrets(referring, new Map(referencesIn(referring).map(({ text }) => [text, "SECRET"])))).toEqual(options)
  }
  const whole = { type: "mqtt", url: "${file:url}" } as const
  expect(withSecrets(whole, new Map([[whole.url, "mqtt://u:p@h"]]))).toEqual({ ...whole, url: "mqtt://u:p@h" })
})

it.each<readonly [ConnectorOptions, string]>([
  [{ type: "webhook", url: "http://${payload.host}/a" }, "only in the path and query"],
  [{ type: "webhook", url: "http://h${payload.rest}" }, "only in the path and query"],
  [{ type: "webhook", url: "file:///a" }, "http:// or https://"],
  [{ type: "webhook", url: "http://h", headers: { Host: "x" } }, "cannot be set"],
  [{ type: "mqtt", url: "mqtt://h", subscribe: ["a/#/b"] }, "not a valid topic filter"],
  [{ type: "shovel", from: { queue: "q" }, to: { queue: "q" } }, "source and destination are the same"],
  [{ type: "parquet", folder: "relative" }, "absolute"]
])("refuses %j", (options, problem) => {
  expect(connectorProblem(options)).toContain(problem)
})

it("a Parquet batch has a bounded number of files, and all its records", () => {
  const records = Array.from({ length: 30_000 }, (_, at) => ({ timestampMs: 1 + (at % 15_000) }))
  const files = byPeriod(records, 1)
  expect([files.size, files.get(10_000)?.length, files.get(0)?.length]).toEqual([10_001, 2, 10_000])
  expect([...files.keys()][0]).toBe(0)
})
