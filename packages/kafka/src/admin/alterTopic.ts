/**
 * Changes the configs of a topic as a whole, for the APIs that do so in their own ways.
 */
import { isConflict } from "@effectmq/metadata/core/deciders/expectationOf"
import type { Live } from "@effectmq/schemas/config/Live"
import type { MetadataError } from "@effectmq/schemas/metadata/MetadataError"
import * as Effect from "effect/Effect"
import type { Call } from "../requests/Api.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { repeatsIn } from "../requests/repeats.js"
import type { KafkaOptions } from "../options/KafkaOptions.js"
import { configType, wordsOf } from "../configs/ConfigDefinition.js"
import { mayManage, noRightTo } from "../access/rights.js"
import { configsOfTopic, definitionOf } from "../configs/topicConfigs.js"
import { afterCatchUp, errorCodeOf, type TopicMakerService } from "../topics/TopicMaker.js"

interface Resource {
  readonly resourceType: number
  readonly resourceName: string
}

interface Altered extends Resource {
  readonly errorCode: number
  readonly errorMessage: string | null
}

type Texts = ReadonlyMap<string, string>

/** When several requests change a topic at the same time, at least one succeeds in each round, and the others try again. */
const attemptsMax = 100

/** `change` gets the configs that are set. It returns the new ones, or the reason why the request is invalid. */
export const alterTopic =
  (maker: TopicMakerService, options: Live<KafkaOptions>) =>
  <Wanted extends Resource & { readonly configs: ReadonlyArray<{ readonly name: string }> }>(
    { resources, validateOnly }: { readonly resources: ReadonlyArray<Wanted>; readonly validateOnly: boolean },
    { client }: Call,
    change: (wanted: Wanted, before: Texts) => Texts | string
  ) => {
    const isRepeated = repeatsIn(resources, ({ resourceName, resourceType }) => `${resourceType}/${resourceName}`)
    const attempt = (wanted: Wanted, behind: MetadataError | undefined, count: number): Effect.Effect<Altered> => {
      const answer = (errorCode: number, errorMessage: string | null = null): Altered => ({ ...wanted, errorCode, errorMessage })
      const refuse = (errorCode: number, message: string | null) => Effect.succeed(answer(errorCode, message))
      if (!mayManage(client, "alter-configs", wanted.resourceName))
        return refuse(ErrorCode.topicAuthorizationFailed, noRightTo("alter-configs"))
      if (isRepeated(wanted) || wanted.configs.some(repeatsIn(wanted.configs, ({ name }) => name))) {
        return refuse(ErrorCode.invalidRequest, "duplicate resource or config in the request")
      }
      // All configs are written again, so an outdated topic would bring back an earlier retention.
      if (behind !== undefined) return refuse(errorCodeOf(behind), behind.message)
      const topic = client.topics.get(wanted.resourceName)
      if (topic === undefined) return refuse(ErrorCode.unknownTopicOrPartition, `there is no topic ${wanted.resourceName}`)
      const before = configsOfTopic(topic, options.current)
      const changed = change(wanted, before.own)
      if (typeof changed === "string") return refuse(ErrorCode.invalidConfig, changed)
      const filter = changed.get("effectmq.mqtt.filter") || undefined
      // Whoever binds a topic can read what it holds and what is published under the filter, and whoever unbinds it what was.
      const exposed = filter === topic.mqttFilter || client.isManager() ? [] : [filter, topic.mqttFilter ?? topic.name]
      if (exposed.some((one) => one !== undefined && !client.permissions.subscribe(one))) {
        return refuse(
          ErrorCode.topicAuthorizationFailed,
          "changing the MQTT filter needs the right to read the topic and to subscribe to the new filter"
        )
      }
      if (validateOnly && client.topics.readOnlyReason(topic) === undefined) return refuse(ErrorCode.none, null)
      // An earlier default stays, unless the request deletes that config. The current default could remove records.
      const isKept = (name: string) => wanted.configs.every((one) => one.name !== name)
      const inherited = new Map([...before.inherited].filter(([name]) => isKept(name)))
      return Effect.matchEffect(maker.configure(topic, changed, { validateOnly, inherited }), {
        onSuccess: () => Effect.succeed(answer(ErrorCode.none)),
        onFailure: (error) =>
          isConflict(error) && count < attemptsMax
            ? afterCatchUp(maker, true, (failure) => attempt(wanted, failure, count + 1))
            : refuse(errorCodeOf(error), error.message)
      })
    }
    return (wanted: Wanted, behind?: MetadataError): Effect.Effect<Altered> => attempt(wanted, behind, 1)
  }

/** The protocol's numbers for what is done to a single config. */
export const operation = { set: 0, delete: 1, append: 2, subtract: 3 } as const

/** The text that a single change leaves; null where the config is no longer set, undefined where it cannot be made. */
export const changedText = (
  texts: Texts,
  options: KafkaOptions,
  wish: { readonly name: string; readonly configOperation: number; readonly value: string | null }
): string | null | undefined => {
  const { configOperation, name, value } = wish
  if (configOperation === operation.set) return value
  if (configOperation === operation.delete) return null
  const definition = definitionOf(name)
  if (definition?.type !== configType.list || value === null) return undefined
  const words = wordsOf(texts.get(name) ?? definition.fallback(options))
  const named = new Set(wordsOf(value))
  if (configOperation === operation.append) return [...words, ...named].join(",")
  return configOperation === operation.subtract ? words.filter((word) => !named.has(word)).join(",") : undefined
}
