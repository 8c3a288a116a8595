/**
 * Topics whose older part is in S3 or HDFS, and topics that are there altogether, as Kafka clients and users see them.
 */
import { ErrorCode } from "@effectmq/kafka/codec/ErrorCode"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { HdfsDouble } from "../../packages/storage/test/HdfsDouble.js"
import { S3Double } from "../../packages/storage/test/S3Double.js"
import { until } from "../support/Until.js"
import { type Broker, isStandIn, startBroker } from "./broker.js"
import { unique } from "./RawClient.js"
import { RawKafkaClient } from "./RawKafkaClient.js"

describe.skipIf(isStandIn).each(["hdfs", "s3"] as const)("the storage tier in %s", (where) => {
  let hdfs: HdfsDouble
  let s3: S3Double
  let broker: Broker
  let client: RawKafkaClient
  const api = async (method: string, path: string, body?: unknown) => {
    const url = `http://127.0.0.1:${broker.adminPort}/api/v1/${path}`
    const response = await fetch(url, body === undefined ? { method } : { method, body: JSON.stringify(body) })
    return { status: response.status, body: JSON.parse((await response.text()) || "{}") }
  }
  beforeAll(async () => {
    hdfs = await HdfsDouble.start()
    s3 = await S3Double.start()
    broker = await startBroker({
      "kafka.tcp.port": 0,
      "amqp.tcp.port": 0,
      "storage.hdfs.url": hdfs.url,
      "storage.hdfs.user": "broker",
      "storage.s3.endpoint": s3.endpoint,
      "storage.s3.bucket": "bucket",
      "storage.s3.accessKeyId": "key",
      "storage.s3.secretAccessKey": "secret",
      "storage.tier.store": where,
      "storage.tier.afterSeconds": 1,
      "storage.tier.localSeconds": 0
    })
    const { listeners } = (await api("GET", "status")).body
    client = await RawKafkaClient.open(listeners.find((one: { name: string }) => one.name === "kafka.tcp").port)
  })
  afterAll(async () => {
    client?.socket.destroy()
    await broker?.stop()
    await hdfs?.stop()
    await s3?.stop()
  })

  const offsetAt = async (name: string, timestamp: number): Promise<number> => {
    const topics = [{ name, partitions: [{ partitionIndex: 0, timestamp }] }]
    return (await client.call("ListOffsets", 7, { replicaId: -1, isolationLevel: 0, topics })).topics[0].partitions[0].offset
  }
  const fetchedBytes = async (topic: string): Promise<number> => {
    const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1_000_000 }]
    const request = { maxWaitMs: 0, minBytes: 1, isolationLevel: 0, topics: [{ topic, partitions }] }
    return (await client.call("Fetch", 4, request)).responses[0].partitions[0].records.length
  }

  it("moves closed segments away; Kafka clients are told what is where, and read all", async () => {
    const name = unique()
    await client.topic(name)
    expect([await offsetAt(name, -4), await offsetAt(name, -5)]).toEqual([0, -1])
    for (let count = 0; count < 5; count++) expect(await client.produced(name, 1000)).toBe(ErrorCode.none)
    const all = await fetchedBytes(name)
    await until(async () => (await offsetAt(name, -4)) === 5, "the disk has none of them any more")
    expect([await offsetAt(name, -2), await offsetAt(name, -5), await offsetAt(name, -1)]).toEqual([0, 4, 5])
    expect(await fetchedBytes(name)).toBe(all)
    expect((await api("GET", `topics/${name}/partitions`)).body[0]).toMatchObject({ startOffset: 0, localStartOffset: 5 })
    const moved = where === "s3" ? s3.requests : hdfs.paths
    expect(moved.some((path) => path.includes(`/tier/node-1/segments/default/${name}/0/`))).toBe(true)
    await api("DELETE", `topics/${name}`)
    await until(() => !hdfs.paths.some((path) => path.includes(name)), "nothing of it stays in HDFS")
  })

  it("is not for compacted topics, and for those that say so not either", async () => {
    const settings = [{ key: "remote.storage.enable", value: "true" }]
    const refused = await api("PUT", `topics/${unique()}`, { cleanup: "compact", settings })
    expect([refused.status, refused.body.message]).toEqual([400, expect.stringContaining("compacted")])
    const memory = await api("PUT", `topics/${unique()}`, { engine: "memory", settings })
    expect([memory.status, memory.body.message]).toEqual([400, expect.stringContaining("no tier")])
  })

  it("is beside topics that lie in HDFS altogether", async () => {
    const name = unique()
    expect((await api("PUT", `topics/${name}`, { engine: "hdfs" })).body.engine).toBe("hdfs")
    expect(await client.produced(name, 1000)).toBe(ErrorCode.none)
    expect(await fetchedBytes(name)).toBeGreaterThan(1000)
    expect(hdfs.paths.some((path) => path.startsWith("/effectmq/topics/log/"))).toBe(true)
  })
})
