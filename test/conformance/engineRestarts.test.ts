/**
 * What becomes of topics in the storage engines when their broker starts again.
 */
import { cpSync, existsSync, mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterEach, beforeEach, describe, expect, it } from "vitest"
import { HdfsDouble } from "../../packages/storage/test/HdfsDouble.js"
import { until } from "../support/Until.js"
import { type Broker, isGuest, isStandIn, startBroker } from "./broker.js"
import { RawKafkaClient } from "./RawKafkaClient.js"

describe.skipIf(isStandIn || isGuest)("a broker that starts again", () => {
  let folder: string
  let hdfs: HdfsDouble
  let broker: Broker | undefined
  const stop = async () => {
    await broker?.stop()
    broker = undefined
  }
  const start = async (data = "data") => {
    await stop()
    broker = await startBroker({
      "data.dir": join(folder, data),
      "storage.hdfs.url": hdfs.url,
      "kafka.tcp.port": 0,
      "amqp.tcp.port": 0
    })
  }
  const api = async (method: string, path: string, body?: unknown) => {
    const url = `http://127.0.0.1:${broker?.adminPort}/api/v1/${path}`
    const response = await fetch(url, body === undefined ? { method } : { method, body: JSON.stringify(body) })
    expect(response.ok).toBe(true)
    return JSON.parse((await response.text()) || "{}")
  }
  const isDefined = (name: string) => hdfs.paths.some((path) => path.includes(`/topics/default/${name}.`) && /@\/\d+$/.test(path))
  const create = async (name: string) => {
    await api("PUT", `topics/${name}`, { engine: "hdfs" })
    await until(() => isDefined(name), "its definition is stored")
  }
  beforeEach(async () => {
    folder = mkdtempSync(join(tmpdir(), "effectmq-restarts-"))
    hdfs = await HdfsDouble.start()
    await start()
  })
  afterEach(async () => {
    await stop()
    await hdfs.stop()
    rmSync(folder, { recursive: true })
  })

  it("has the names of its shards on its disk, for a start while HDFS is away", () => {
    expect(existsSync(join(folder, "data", "hdfs-cache", "shards"))).toBe(true)
  })

  it("from an older copy of its disk can open the topics that were made since", async () => {
    await stop()
    cpSync(join(folder, "data"), join(folder, "copy"), { recursive: true })
    await start()
    await create("later")
    const { listeners } = await api("GET", "status")
    const client = await RawKafkaClient.open(listeners.find(({ name }: { name: string }) => name === "kafka.tcp").port)
    await client.produced("later", 10)
    client.socket.destroy()
    await start("copy")
    // Once the second is stored, the broker has been through all definitions.
    for (const name of ["one", "two"]) await create(name)
    expect(await api("POST", "storage/open")).toContainEqual(expect.objectContaining({ name: "later", state: "opened" }))
    expect(await api("GET", "topics/later/partitions")).toMatchObject([{ endOffset: 1 }])
    await api("DELETE", "topics/later")
    await until(() => !isDefined("later"), "its definition goes with it")
  })
})
