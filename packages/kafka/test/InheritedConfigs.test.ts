/**
 * A change of the default retention neither changes a topic nor makes a config its own.
 */
import { expect, it } from "vitest"
import { defaultKafkaOptions } from "../src/KafkaOptions.js"
import type { ConfigFields } from "../src/topics/ConfigDefinition.js"
import { showTopicConfigs, source } from "../src/topics/describeConfigs.js"
import { fieldsOf } from "../src/topics/topicConfigs.js"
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

it("keeps an earlier default through other changes, until the config is deleted", async ({ onTestFinished }) => {
  const world = await KafkaWorld.make()
  onTestFinished(() => world.close())
  const { retentionMs, settings } = fieldsOf(new Map(), withDefault(5000))
  await world.createTopic("t", { partitions: 1 })
  await world.submit({ _tag: "ConfigureTopic", tenant: "default", name: "t", retentionMs, settings })
  const [client, resource] = [world.connect(), { resourceType: 2, resourceName: "t" }]
  const after = async (config: Fields) => {
    await client.call("IncrementalAlterConfigs", 1, { resources: [{ ...resource, configs: [config] }] })
    const { configs } = (await client.call("DescribeConfigs", 4, { resources: [resource] })).results[0]
    return configs.find(({ name }: Fields) => name === "retention.ms")
  }
  expect(await after({ name: "segment.ms", value: "60000" })).toMatchObject({ value: "5000", configSource: source.default })
  expect(await after({ name: "retention.ms", configOperation: 1 })).toMatchObject({ value: String(week) })
})
