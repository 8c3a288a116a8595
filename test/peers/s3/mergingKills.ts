/**
 * Merges of the object engine on a real store, through `kill -9`, a paused former owner, an outage and the deletion of a topic.
 */
import { type ChildProcess, fork } from "node:child_process"
import { once } from "node:events"
import { type AddressInfo, connect, createServer, type Socket } from "node:net"
import { fileURLToPath } from "node:url"
import * as ObjectEngine from "@effectmq/storage/ObjectEngine"
import { ObjectStore } from "@effectmq/storage/ObjectStore"
import * as AzureObjectStore from "@effectmq/storage/objectStores/azure/AzureObjectStore"
import * as S3ObjectStore from "@effectmq/storage/objectStores/s3/S3ObjectStore"
import { readAll, run, start } from "@effectmq/testing/engines/EngineHarness"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { expect, onTestFinished } from "vitest"
import { quickMerges } from "../../../packages/storage/test/ObjectWorld.js"

interface Report {
  readonly request?: string
  readonly topic?: string
  readonly offset?: number
  readonly value?: string
  readonly removed?: string
  readonly isFenced?: true
}

const engine = { name: "s3", ...quickMerges, gatherMs: 100, sharedMsMax: 600_000, sweepIntervalMs: 5000 } as const
const sharedPut = /^put log\/.*\/s\d-/
const mergeRequests = [sharedPut, /^put log\/.*\/s2-/, /^put segments/, /^put .*checkpoint$/, /^delete log/]

const reportOf = (node: ChildProcess, isWanted: (report: Report) => boolean) =>
  new Promise<void>((resolve, reject) => {
    node.on("message", (report: Report) => isWanted(report) && resolve())
    node.on("exit", (code) => reject(new Error(`the node has ended with ${code}`)))
  })

const requestOf = (node: ChildProcess, pattern: RegExp) => reportOf(node, ({ request }) => pattern.test(request ?? ""))

/** Passes connections on to a port, and drops them during an outage. */
const startRelay = async (port: number) => {
  const sockets = new Set<Socket>()
  let dropped: (() => void) | undefined
  const server = createServer((client) => {
    if (dropped !== undefined) {
      client.destroy()
      return dropped()
    }
    const upstream = connect(port, "127.0.0.1")
    for (const [one, other] of [
      [client, upstream],
      [upstream, client]
    ] as const) {
      sockets.add(one)
      one.on("error", () => {}).pipe(other)
      one.on("close", () => sockets.delete(one) && other.destroy())
    }
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  onTestFinished(() => void server.close())
  /** Lasts until so many connections were dropped. */
  const outage = (count: number) =>
    new Promise<void>((resolve) => {
      let left = count
      dropped = () => {
        if (--left > 0) return
        dropped = undefined
        resolve()
      }
      for (const socket of sockets) socket.destroy()
    })
  return { endpoint: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, outage }
}

/** No acknowledged record may be lost, and no object may leak. */
export const survivesMerges = async (direct: S3ObjectStore.S3ObjectStoreOptions | AzureObjectStore.AzureObjectStoreOptions) => {
  const { pathname, port } = new URL(direct.endpoint)
  const relay = await startRelay(Number(port))
  const kept = ["large", "a", "b", "c"]
  const acknowledged: Array<Report> = []
  const startNode = async () => {
    const given = { engine, store: { ...direct, endpoint: relay.endpoint + pathname }, topics: [...kept, "deleted"] }
    const node = fork(fileURLToPath(new URL("mergingNode.mjs", import.meta.url)), [JSON.stringify(given)], { execArgv: [] })
    onTestFinished(() => void node.kill("SIGKILL"))
    node.on("message", (report: Report) => report.topic !== undefined && acknowledged.push(report))
    await Promise.all(given.topics.map((wanted) => reportOf(node, ({ topic }) => topic === wanted)))
    return node
  }

  for (const request of mergeRequests) {
    const node = await startNode()
    await requestOf(node, request)
    node.kill("SIGKILL")
  }

  const paused = await startNode()
  await requestOf(paused, sharedPut)
  paused.kill("SIGSTOP")
  const owner = await startNode()
  paused.kill("SIGCONT")
  await reportOf(paused, ({ isFenced }) => isFenced === true)

  await requestOf(owner, sharedPut)
  await relay.outage(25)
  await requestOf(owner, sharedPut)
  owner.send({ remove: "deleted" })
  await reportOf(owner, ({ removed }) => removed !== undefined)
  owner.kill("SIGKILL")
  paused.kill("SIGKILL")

  const store = "container" in direct ? AzureObjectStore.layer(direct) : S3ObjectStore.layer(direct)
  const last = await start(Layer.provide(ObjectEngine.layer(engine), store))
  const shards = await Promise.all(kept.map((topic) => last.open(topic)))
  const storedValues = Effect.gen(function* () {
    const objects = yield* ObjectStore
    const listed = yield* objects.list("")
    const contents = yield* Effect.forEach(listed.objects, ({ key }) => objects.get(key), { concurrency: 8 })
    return contents.flatMap(({ bytes }) => bytes.toString("latin1").match(/<[a-z]+:[\d.]+>/g) ?? []).sort()
  })
  const values = async () =>
    (await Promise.all(shards.map((shard) => readAll(shard)))).map((records) => records.map(({ value }) => value?.trim()))
  // The bucket ends with exactly one copy of each record, and none of the deleted topic.
  const expected = (await values()).flat().sort()
  await expect.poll(() => run(Effect.provide(storedValues, store)), { timeout: 60_000, interval: 1000 }).toEqual(expected)
  const found = await values()
  const lost = acknowledged.filter(
    ({ offset = 0, topic = "", value }) => topic !== "deleted" && found[kept.indexOf(topic)]?.[offset] !== value
  )
  expect([lost, new Set(expected).size]).toEqual([[], expected.length])
  await last.close()
}
