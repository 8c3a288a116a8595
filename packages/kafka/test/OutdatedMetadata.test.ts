/**
 * Requests about topics on a node that has not yet applied the newest changes of the metadata.
 */
import { type Image, topicOf } from "@effectmq/metadata/core/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as Effect from "effect/Effect"
import { afterEach, beforeEach, expect, it } from "vitest"
import { ErrorCode } from "../src/codec/ErrorCode.js"
import { type Fields, KafkaWorld } from "./support/KafkaWorld.js"

let world: KafkaWorld
/** The server sees this image until it catches up. */
let outdated: Image | undefined
let isCutOff: boolean

beforeEach(async () => {
  outdated = undefined
  isCutOff = false
  world = await KafkaWorld.make({
    metadata: (real) => ({
      ...real,
      image: () => outdated ?? real.image(),
      isStale: () => isCutOff,
      sync: Effect.tap(real.sync, () => {
        outdated = undefined
      })
    })
  })
  await world.registerNode({ nodeId: 2, name: "node-2", roles: ["meta"] })
  await world.createTopic("old", { retentionMs: 60_000 })
  outdated = await newest()
})

afterEach(() => world.close())

const newest = () => world.run(Effect.map(Metadata, (metadata) => metadata.image()))
const stored = async (name: string) => topicOf(await newest(), "default", name)

const codeOf = async (api: string, version: number, field: string, request: Fields) =>
  (await world.connect().call(api, version, { timeoutMs: 1000, validateOnly: false, ...request }))[field][0].errorCode

const create = (name: string) =>
  codeOf("CreateTopics", 5, "topics", {
    topics: [{ name, numPartitions: 1, replicationFactor: -1, assignments: [], configs: [] }]
  })
const remove = (name: string) => codeOf("DeleteTopics", 5, "responses", { topicNames: [name] })
const grow = (name: string) => codeOf("CreatePartitions", 2, "results", { topics: [{ name, count: 2, assignments: null }] })
const alter = (api: string, resourceName: string) =>
  codeOf(api, 1, "responses", {
    resources: [{ resourceType: 2, resourceName, configs: [{ name: "retention.bytes", configOperation: 0, value: "1000000" }] }]
  })

it("CreateTopics creates a topic again that has been deleted", async () => {
  await world.submit({ _tag: "DeleteTopic", tenant: "default", name: "old" })
  expect(await create("old")).toBe(ErrorCode.none)
  expect(await stored("old")).toBeDefined()
})

it("DeleteTopics deletes a topic that has just been created", async () => {
  await world.createTopic("new")
  expect([await remove("new"), await stored("new")]).toEqual([ErrorCode.none, undefined])
})

it("CreatePartitions extends a topic that has just been created", async () => {
  await world.createTopic("new")
  expect([await grow("new"), (await stored("new"))?.partitions]).toEqual([ErrorCode.none, 2])
})

it("IncrementalAlterConfigs does not bring back a shorter retention", async () => {
  await world.submit({ _tag: "ConfigureTopic", tenant: "default", name: "old", retentionMs: 3_600_000 })
  expect(await alter("IncrementalAlterConfigs", "old")).toBe(ErrorCode.none)
  expect(await stored("old")).toMatchObject({ retentionMs: 3_600_000, retentionBytes: 1_000_000 })
})

it("AlterConfigs does not drop an MQTT filter that has just been set", async () => {
  await world.submit({ _tag: "ConfigureTopic", tenant: "default", name: "old", mqttFilter: "a/#" })
  expect([await alter("AlterConfigs", "old"), (await stored("old"))?.mqttFilter]).toEqual([ErrorCode.none, "a/#"])
})

it("a node that is cut off answers none of them", async () => {
  isCutOff = true
  const answers = [
    create("old"),
    remove("new"),
    grow("new"),
    alter("AlterConfigs", "old"),
    alter("IncrementalAlterConfigs", "old")
  ]
  expect(await Promise.all(answers)).toEqual(Array(5).fill(ErrorCode.notController))
})
