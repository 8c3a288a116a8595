import type { ConnectorOptions } from "@effectmq/schemas/metadata/Connector"
import { expect, it } from "vitest"
import { hasRelativeTarget, inboundIdOf, sharedIdOfConnector } from "../src/definitions/jobIdentity.js"

const hook = (url: string) => ({ type: "webhook", url }) as const
const bucketAt = (endpoint: string) =>
  ({ type: "parquet", s3: { endpoint, bucket: "lake", accessKeyId: "id", secretAccessKey: "key" } }) as const
const tableIn = (warehouse: string) =>
  ({ type: "parquet", iceberg: { catalog: "https://catalog.example", table: "a.b", warehouse } }) as const
const rowsAt = (url: string) => ({ type: "postgres", url, table: "t" }) as const
const bridge = { type: "mqtt", url: "mqtt://hub.example" } as const

it.each<[string, ConnectorOptions, ConnectorOptions, boolean]>([
  ["logins", hook("https://a:1@db.example/write?db=x&token=1"), hook("https://b:2@db.example/write?token=2&db=x"), true],
  ["databases", hook("https://db.example/write?db=a"), hook("https://db.example/write?db=b"), false],
  ["keyspaces", hook("https://db.example/?keyspace=a"), hook("https://db.example/?keyspace=b"), false],
  ["timeouts", rowsAt("postgres://db.example/x?connect_timeout=5"), rowsAt("postgres://db.example/x"), true],
  ["S3 servers", bucketAt("https://a.example"), bucketAt("https://b.example"), false],
  ["warehouses", tableIn("a"), tableIn("b"), false],
  ["prefixes", { ...bridge, remotePrefix: "a/" }, { ...bridge, remotePrefix: "b/" }, false]
])("tells whether connectors with different %s are one job", (_, left, right, isSame) => {
  expect(sharedIdOfConnector("export", left) === sharedIdOfConnector("export", right)).toBe(isSame)
})

it("tells inbound connectors apart by their source", () => {
  const copyOf = (remoteTopic: string) =>
    inboundIdOf("in", { type: "kafka", url: "kafka://k.example", remoteTopic, intoTopic: "t" })
  expect(copyOf("a")).not.toBe(copyOf("b"))
  expect(inboundIdOf("in", bridge)).toBeUndefined()
  expect(inboundIdOf("in", { type: "shovel", from: { queue: "a" }, to: { url: "amqp://far.example" } })).toBeUndefined()
})

it("recognises the addresses that can mean another target at each site", () => {
  const relative = ["http://localhost:8086/write", "http://127.0.0.1", "http://db.shop.svc/", "${env:URL}"].map(hook)
  expect(
    [...relative, rowsAt("postgres://u@${env:HOST}/x"), { type: "parquet", folder: "/lake" } as const].filter(
      (one) => !hasRelativeTarget(one)
    )
  ).toEqual([])
  expect([hook("https://a:${env:KEY}@db.example/x"), bucketAt("https://s3.example"), bridge].filter(hasRelativeTarget)).toEqual(
    []
  )
})
