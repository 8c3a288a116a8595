/**
 * Changes the configs of a topic as a whole, for the APIs that do so in their own ways.
 */
import type { Live } from "@effectmq/schemas/config/Live"
import * as Effect from "effect/Effect"
import type { Call } from "../Api.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import type { KafkaOptions } from "../KafkaOptions.js"
import { resource } from "./describeConfigs.js"
import { managersOnly } from "./rights.js"
import { textsOf } from "./topicConfigs.js"
import { errorCodeOf, type TopicMakerService } from "./TopicMaker.js"

interface Resource {
  readonly resourceType: number
  readonly resourceName: string
}

interface Altered extends Resource {
  readonly errorCode: number
  readonly errorMessage: string | null
}

type Texts = ReadonlyMap<string, string>

/** `change` is given the configs that hold, and gives the new ones, or what is wrong with the wish. */
export const alterTopic =
  (maker: TopicMakerService, options: Live<KafkaOptions>) =>
  (
    wanted: Resource,
    validateOnly: boolean,
    { client }: Call,
    change: (before: Texts) => Texts | string
  ): Effect.Effect<Altered> => {
    const answer = (errorCode: number, errorMessage: string | null = null): Altered => ({ ...wanted, errorCode, errorMessage })
    const refuse = (errorCode: number, message: string | null) => Effect.succeed(answer(errorCode, message))
    if (!client.isManager()) return refuse(ErrorCode.topicAuthorizationFailed, managersOnly)
    if (wanted.resourceType !== resource.topic) {
      return refuse(ErrorCode.invalidRequest, "only topics have configs that can be changed here: see effectmq config set")
    }
    const topic = client.topics.get(wanted.resourceName)
    if (topic === undefined) return refuse(ErrorCode.unknownTopicOrPartition, `there is no topic ${wanted.resourceName}`)
    const changed = change(textsOf(topic, options.current))
    if (typeof changed === "string") return refuse(ErrorCode.invalidConfig, changed)
    if (validateOnly) return refuse(ErrorCode.none, null)
    return Effect.match(maker.configure(topic, changed), {
      onSuccess: () => answer(ErrorCode.none),
      onFailure: (error) => answer(errorCodeOf(error), error.message)
    })
  }

/** The protocol's numbers for what is done to a single config. */
export const operation = { set: 0, delete: 1, append: 2, subtract: 3 } as const

const listName = "cleanup.policy"

/** The text that a single change leaves; undefined where it cannot be made. */
export const changedText = (
  texts: Texts,
  defaults: Texts,
  wish: { readonly name: string; readonly configOperation: number; readonly value: string | null }
): string | null | undefined => {
  const { configOperation, name, value } = wish
  if (configOperation === operation.set) return value
  if (configOperation === operation.delete) return defaults.get(name) ?? null
  if (name !== listName || value === null) return undefined
  const words = (texts.get(name) ?? "").split(",")
  if (configOperation === operation.append) return [...new Set([...words, ...value.split(",")])].join(",")
  return configOperation === operation.subtract ? words.filter((word) => !value.split(",").includes(word)).join(",") : undefined
}
