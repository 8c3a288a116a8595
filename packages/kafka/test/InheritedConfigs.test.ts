/**
 * A change of the default retention neither changes a topic nor makes a config its own.
 */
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

/** Creates a topic whose default retention was 5 s. The result sends a request about it, and returns its `retention.ms`. */
const topicWithEarlierDefault = async () => {
  const world = await KafkaWorld.make()
  onTestFinished(() => world.close())
  const { retentionMs, settings } = fieldsOf(new Map(), withDefault(5000))
  await world.createTopic("t", { partitions: 1 })
  await world.submit({ _tag: "ConfigureTopic", tenant: "default", name: "t", retentionMs, settings })
  const [client, resource] = [world.connect(), { resourceType: 2, resourceName: "t" }]
  return async (api: "AlterConfigs" | "IncrementalAlterConfigs", config: Fields) => {
    const { responses } = await client.call(api, 1, { resources: [{ ...resource, configs: [config] }] })
    expect(responses).toMatchObject([{ errorCode: 0 }])
    const { configs } = (await client.call("DescribeConfigs", 4, { resources: [resource] })).results[0]
    return configs.find(({ name }: Fields) => name === "retention.ms")
  }
}

const other = { name: "segment.ms", value: "60000" }

it("keeps an earlier default through other changes, until the config is deleted", async () => {
  const after = await topicWithEarlierDefault()
  for (const api of ["IncrementalAlterConfigs", "AlterConfigs"] as const)
    expect(await after(api, other)).toMatchObject({ value: "5000", configSource: source.default })
  const deletion = { name: "retention.ms", configOperation: 1 }
  expect(await after("IncrementalAlterConfigs", deletion)).toMatchObject({ value: String(week) })
})
