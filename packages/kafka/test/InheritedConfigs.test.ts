/**
 * A topic without a retention of its own follows the default, and an upgrade shortens no retention.
 */
import { retentionFloorKey, settingsForOwnRetention, underDefaultRetention } from "@effectmq/schemas/metadata/defaultRetention"
import { expect, it, onTestFinished } from "vitest"
import { defaultKafkaOptions } from "../src/options/KafkaOptions.js"
import type { ConfigFields } from "../src/configs/ConfigDefinition.js"
import { showTopicConfigs, source } from "../src/configs/describeConfigs.js"
import { fieldsOf } from "../src/configs/topicConfigs.js"
import { type Fields, KafkaWorld } from "./support/KafkaWorld.js"

const week = defaultKafkaOptions.retentionMs as number
const withDefault = (retentionMs: number) => ({ ...defaultKafkaOptions, retentionMs })

const shown = (topic: ConfigFields, defaultMs: number) =>
  showTopicConfigs(topic, withDefault(defaultMs)).find(({ name }) => name === "retention.ms")

it.each([week, 5000])(
  "reports the earlier default of %i ms as a default, and an explicit value as the topic's own",
  (firstMs) => {
    const inherited = fieldsOf(new Map(), withDefault(firstMs))
    expect(shown(inherited, 1000)).toMatchObject({ value: String(firstMs), configSource: source.default })
    const explicit = fieldsOf(new Map([["retention.ms", String(week)]]), withDefault(firstMs))
    expect(shown(explicit, 1000)).toMatchObject({ value: String(week), configSource: source.topic })
  }
)

const day = 86_400_000
type Retained = Pick<ConfigFields, "retentionMs" | "settings">

/** The retention in days after each of these defaults. 0 stands for no limit. */
const daysUnder = (first: Retained, defaults: ReadonlyArray<number>, isUpgradeFinished = true) => {
  let topic = first
  return defaults.map((days) => {
    topic = underDefaultRetention(topic, days * day || undefined, isUpgradeFinished) ?? topic
    expect(underDefaultRetention(topic, days * day || undefined, isUpgradeFinished)).toBeUndefined()
    return (topic.retentionMs ?? 0) / day
  })
}

it("follows the default in both directions, unless the topic has its own retention", () => {
  const following = fieldsOf(new Map(), defaultKafkaOptions)
  expect(daysUnder(following, [30, 0, 1, 7, 2])).toEqual([30, 0, 1, 7, 2])
  const pinned = { retentionMs: week, settings: settingsForOwnRetention(following, week, true) }
  for (const own of [fieldsOf(new Map([["retention.ms", String(week)]]), defaultKafkaOptions), { retentionMs: week }, pinned])
    expect(daysUnder(own, [7, 30, 1])).toEqual([7, 7, 7])
})

it("never gives a topic of an earlier release less than it had", () => {
  const recorded = { retentionMs: 3 * day, settings: [{ key: "kafka.inherited.retention.ms", value: String(3 * day) }] }
  expect(daysUnder(recorded, [1, 30, 1])).toEqual([3, 30, 3])
  const adopted = underDefaultRetention({ retentionMs: week }, day, false) ?? {}
  expect(daysUnder(adopted, [1, 30, 1])).toEqual([7, 30, 7])
  // The default may have been lowered while the previous release ran again.
  const kept = underDefaultRetention(fieldsOf(new Map(), defaultKafkaOptions), day, false) ?? {}
  expect(daysUnder(kept, [1])).toEqual([7])
  expect(daysUnder({}, [0, 1], false)).toEqual([0, 0])
  expect(daysUnder({ retentionMs: 2 * day }, [7, 30], false)).toEqual([2, 2])
})

/** Creates a topic under a default of this many days. The results send a request about it, and describe its `retention.ms`. */
const topicWithEarlierDefault = async (days: number, floorMs: number) => {
  const world = await KafkaWorld.make()
  onTestFinished(() => world.close())
  const { retentionMs, settings = [] } = fieldsOf(new Map(), withDefault(days * day))
  await world.createTopic("t", { partitions: 1 })
  const stored = [...settings, { key: retentionFloorKey, value: String(floorMs) }]
  await world.submit({ _tag: "ConfigureTopic", tenant: "default", name: "t", retentionMs, settings: stored })
  const [client, resource] = [world.connect(), { resourceType: 2, resourceName: "t" }]
  const retention = async () => {
    const { configs } = (await client.call("DescribeConfigs", 4, { resources: [resource] })).results[0]
    return configs.find(({ name }: Fields) => name === "retention.ms")
  }
  const after = async (api: "AlterConfigs" | "IncrementalAlterConfigs", config: Fields) => {
    const { responses } = await client.call(api, 1, { resources: [{ ...resource, configs: [config] }] })
    expect(responses).toMatchObject([{ errorCode: 0 }])
    return retention()
  }
  return { after, retention }
}

it.each([1, 30])("gives the current default to a topic that was created under one of %i days", async (days) => {
  const { retention } = await topicWithEarlierDefault(days, 0)
  await expect.poll(retention).toMatchObject({ value: String(week), configSource: source.default })
})

it("keeps the longer retention of an earlier release through other changes, until the config is deleted", async () => {
  const { after } = await topicWithEarlierDefault(30, 30 * day)
  for (const api of ["IncrementalAlterConfigs", "AlterConfigs"] as const)
    expect(await after(api, { name: "segment.ms", value: "60000" })).toMatchObject({
      value: String(30 * day),
      configSource: source.default
    })
  const deletion = { name: "retention.ms", configOperation: 1 }
  expect(await after("IncrementalAlterConfigs", deletion)).toMatchObject({ value: String(week) })
})
