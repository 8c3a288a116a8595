/**
 * Committed, aborted and open transactions on every engine and in the tier, through a restart.
 */
import { expect, it, onTestFinished } from "vitest"
import { readCommitted, Transacting } from "../../../packages/kafka/test/support/Transacting.js"
import { HdfsDouble } from "../../../packages/storage/test/HdfsDouble.js"
import { S3Double } from "../../../packages/storage/test/S3Double.js"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { doubleAccess, s3Settings } from "../../support/S3Topics.js"
import { until } from "../../support/Until.js"
import { RawKafkaClient } from "../RawKafkaClient.js"

const engines = ["file", "rocksdb", "s3", "hdfs"]
const topics = [...engines, "tiered"]

it("read_committed gets the same from each engine and the tier, before and after kill -9 and a stop", {
  timeout: 120_000
}, async () => {
  const [s3, hdfs, port] = [await S3Double.start(), await HdfsDouble.start(), await freePort()]
  const broker = await BrokerProcess.start({
    settings: {
      ...s3Settings(doubleAccess(s3), "transactions"),
      "kafka.tcp.port": port,
      "storage.hdfs.url": hdfs.url,
      "storage.tier.store": "s3",
      "storage.tier.allTopics": false,
      "storage.tier.afterSeconds": 1,
      "storage.tier.localSeconds": 0
    }
  })
  let client = await RawKafkaClient.open(port)
  onTestFinished(async () => {
    client.socket.destroy()
    await broker.remove()
    await Promise.all([s3.stop(), hdfs.stop()])
  })
  const api = async (path: string, body?: object) => {
    const request = body === undefined ? {} : { method: "PUT", body: JSON.stringify(body) }
    const response = await fetch(`${broker.adminUrl}/api/v1/topics/${path}`, { ...request, headers: broker.adminHeaders })
    expect(response.ok, path).toBe(true)
    return JSON.parse(await response.text())
  }
  for (const engine of engines) await api(engine, { engine })
  const tiered = { name: "tiered", numPartitions: 1, replicationFactor: 1, assignments: [] }
  await client.call("CreateTopics", 5, { topics: [{ ...tiered, configs: [{ name: "remote.storage.enable", value: "true" }] }] })

  const calling = { call: (name: string, version: number, request?: unknown) => client.call(name, version, request) }
  const [short, long, doomed] = ["short", "long", "doomed"].map((name) => new Transacting(calling, name))
  const write = async (producer: Transacting, value: string) => {
    for (const topic of topics) expect(await producer.send(topic, value), topic).toBe(0)
  }
  const end = async (producer: Transacting, isCommit: boolean) => {
    expect(await producer.end(isCommit)).toBe(0)
    await producer.settled()
  }
  /** Fetch goes by the index of transactions; the admin API looks ahead in the log. */
  const allHave = async (...values: ReadonlyArray<string>) => {
    for (const topic of topics) {
      expect(await readCommitted(client, topic), topic).toEqual(values)
      const { records } = await api(`${topic}/records?partition=0&from=0`)
      expect(
        records.map(({ key }: { key: string }) => key),
        topic
      ).toEqual(values)
    }
  }
  const untilTiered = () =>
    until(async () => {
      const [{ endOffset, localStartOffset }] = await api("tiered/partitions")
      return localStartOffset === endOffset
    }, "only the tier has the records")
  const restart = async (stop: () => Promise<unknown>) => {
    await stop()
    await broker.start()
    client = await RawKafkaClient.open(port)
    await until(async () => (await short.describe()).errorCode === 0, "the coordinator has read its log")
  }

  for (const producer of [short, long, doomed]) expect(await producer.init(600_000)).toBe(0)
  await write(short, "aborted")
  await end(short, false)
  await write(short, "first")
  await write(doomed, "doomed")
  await write(long, "long")
  await end(short, true)
  await write(short, "behind")
  await end(short, true)
  await untilTiered()
  await allHave("first")

  await restart(() => broker.kill9())
  await allHave("first")
  await end(doomed, false)
  await allHave("first")

  await restart(() => broker.stop())
  await allHave("first")
  await write(long, "longer")
  await end(long, true)
  await untilTiered()
  await allHave("first", "long", "behind", "longer")
})
