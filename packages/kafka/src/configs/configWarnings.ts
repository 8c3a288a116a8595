/**
 * Warns in the log of topic configs that have no effect: of all at start, and of each when it is set, by whichever tool.
 */
import { topicsWhere } from "@effectmq/metadata/core/image/topicSummaries"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { Topic, TopicSetting } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import { defaultKafkaOptions } from "../options/KafkaOptions.js"
import { settingOf } from "./ConfigDefinition.js"
import { durabilityFor } from "./flushConfigs.js"
import { passiveConfigs } from "./passiveConfigs.js"

/** Of one line. */
const topicsNamedMax = 20

/** Nothing is missed by who sets the default. */
const passiveDoc = ({ key, value }: TopicSetting): string | undefined =>
  passiveConfigs.find(({ fallback, name }) => name === key && fallback(defaultKafkaOptions) !== value)?.doc

/** Why a setting has no effect; undefined where it has. */
const reasonOf = ({ durability }: Topic, setting: TopicSetting): string | undefined =>
  durabilityFor(durability, setting) === durability
    ? passiveDoc(setting)
    : "Without effect: the topic's durability syncs less often."

/** One line for each config, however many topics have it. */
const warn = (changes: ReadonlyArray<{ readonly before?: Topic; readonly after: Topic }>): Effect.Effect<void> => {
  const topicsByLine = new Map<string, Array<string>>()
  for (const { after, before } of changes) {
    for (const setting of after.settings ?? []) {
      const reason = reasonOf(after, setting)
      if (reason === undefined) continue
      if (before !== undefined && settingOf(before, setting.key) === setting.value && reasonOf(before, setting) === reason)
        continue
      const line = `topic config ${setting.key} is set. ${reason}`
      const topics = topicsByLine.get(line) ?? []
      topics.push(`${after.tenant}/${after.name}`)
      topicsByLine.set(line, topics)
    }
  }
  return Effect.forEach(
    topicsByLine,
    ([line, topics]) =>
      Effect.annotateLogs(Effect.logWarning(line), { count: topics.length, topics: topics.slice(0, topicsNamedMax).join(", ") }),
    { discard: true }
  )
}

const asNew = (topics: Iterable<Topic>) => Array.from(topics, (after) => ({ after }))

const topicsWithPassiveSetting = topicsWhere(
  (topic) => topic.settings?.some((setting) => reasonOf(topic, setting) !== undefined) === true
)

/** Until the scope ends. */
export const configWarnings = Effect.gen(function* () {
  const metadata = yield* Metadata
  const runFork = Effect.runForkWith(yield* Effect.context<never>())
  const stop = metadata.onChange(({ after, before, topics }) => {
    if (before.topicsByName !== after.topicsByName) runFork(warn([...asNew(topics.added.values()), ...topics.changed.values()]))
  })
  yield* Effect.addFinalizer(() => Effect.sync(stop))
  yield* warn(asNew(topicsWithPassiveSetting(metadata.image())))
})
