/**
 * The HDFS store, the engine over it and whole brokers, on Hadoop's mini cluster.
 */
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import * as HdfsObjectStore from "@effectmq/storage/objectStores/hdfs/HdfsObjectStore"
import * as ObjectEngine from "@effectmq/storage/ObjectEngine"
import { ObjectStore } from "@effectmq/storage/ObjectStore"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { afterAll, beforeAll, expect, it } from "vitest"
import { suite } from "@effectmq/testing/EngineSuite"
import { objectStoreSuite, outcome } from "../../../packages/storage/test/ObjectStoreSuite.js"
import { smallObjects } from "../../../packages/storage/test/ObjectSupport.js"
import { freePort } from "../../support/BrokerProcess.js"
import { isTakenOver } from "../../support/StoreTakeover.js"
import { installed } from "../installs.mjs"
import { type PeerProcess, startPeer } from "../PeerProcess.js"

const port = await freePort()
const url = `http://127.0.0.1:${port}`

let hadoop: PeerProcess
beforeAll(async () => {
  const main = fileURLToPath(new URL("MiniCluster.java", import.meta.url))
  hadoop = await startPeer("hadoop", () => ({
    command: "java",
    args: [
      "-Xmx1g",
      "-XX:+UseSerialGC",
      "-XX:TieredStopAtLevel=1",
      "--add-opens=java.base/java.lang=ALL-UNNAMED",
      "-cp",
      join(installed("hadoop"), "jars", "*"),
      main,
      String(port)
    ],
    env: { HADOOP_USER_NAME: "broker" },
    isReady: (output) => output.includes("data node on port")
  }))
})
afterAll(() => hadoop?.stop())

const store = (folder: string, user = "broker") => HdfsObjectStore.layer({ url, user, folder })

const putAs = (user: string) =>
  outcome(
    Effect.provide(
      Effect.flatMap(ObjectStore, (one) => one.put(user, Buffer.from("x"))),
      store("/single", user)
    )
  )

it("has the data node sync what is put", async () => {
  const syncCount = async () => {
    const answer = await fetch(`${url}/jmx?qry=Hadoop:service=DataNode,name=DataNodeActivity*`)
    return ((await answer.json()) as { beans: [{ FsyncCount: number }] }).beans[0].FsyncCount
  }
  const before = await syncCount()
  await putAs("broker")
  await expect.poll(syncCount, { timeout: 60_000, interval: 500 }).toBeGreaterThan(before)
})

it("tells missing rights from an outage", async () => {
  expect(await putAs("stranger")).toBe("refused")
})

objectStoreSuite("object store", store("/objects"))

let count = 0
suite("object engine", () => ({
  layer: ObjectEngine.layer({ ...smallObjects, name: "hdfs" }).pipe(Layer.provide(Layer.orDie(store(`/engine-${count++}`)))),
  survives: true,
  runs: 3
}))

it("topics are taken over from a node that stands still or is killed", () =>
  isTakenOver("hdfs", { "storage.hdfs.url": url, "storage.hdfs.user": "broker" }))
