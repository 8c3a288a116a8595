/**
 * IncrementalAlterConfigs: changes single configs of a topic.
 */
import * as Effect from "effect/Effect"
import { api, type Handler } from "../Api.js"
import { Broker } from "../Broker.js"
import { ApiTable, type RequestOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, bool, int16, int32, int8, nullable, optional, string } from "../codec/Field.js"
import { alterTopic, changedText, operation } from "../topics/alterTopic.js"
import { resource } from "../topics/describeConfigs.js"
import { configProblem, defaultTexts } from "../topics/topicConfigs.js"
import { TopicMaker } from "../topics/TopicMaker.js"

const table = new ApiTable({
  key: 44,
  name: "IncrementalAlterConfigs",
  versions: [0, 1],
  flexibleSince: 1,
  request: {
    resources: array({
      resourceType: int8,
      resourceName: string,
      configs: array({
        name: string,
        configOperation: int8,
        value: nullable(string)
      })
    }),
    validateOnly: bool
  },
  response: {
    throttleTimeMs: optional(int32),
    responses: array({
      errorCode: int16,
      errorMessage: optional(nullable(string), null),
      resourceType: int8,
      resourceName: string
    })
  }
})

/** A broker has no dynamic configs, so removing some is done already. kafka-reassign-partitions clears its throttles this way. */
const clearsBroker = ({ configs, resourceType }: RequestOf<typeof table>["resources"][number]): boolean =>
  resourceType === resource.broker && configs.every(({ configOperation }) => configOperation === operation.delete)

export const incrementalAlterConfigs = api(
  table,
  Effect.gen(function* () {
    const { options } = yield* Broker
    const alter = alterTopic(yield* TopicMaker, options)

    const handler: Handler<typeof table> = ({ resources, validateOnly }, call) =>
      Effect.map(
        Effect.forEach(resources, (wanted) => {
          const { configs, resourceName, resourceType } = wanted
          if (clearsBroker(wanted) && call.client.isManager()) {
            return Effect.succeed({ resourceName, resourceType, errorCode: ErrorCode.none, errorMessage: null })
          }
          return alter({ resourceName, resourceType }, validateOnly, call, (before) => {
            const texts = new Map(before)
            const defaults = defaultTexts(options.current)
            for (const { configOperation, name, value } of configs) {
              const text = changedText(texts, defaults, { configOperation, name, value })
              const problem = text === undefined ? `${name} is no list` : configProblem(name, text)
              if (problem !== undefined) return problem
              const now = text ?? defaults.get(name)
              if (now !== undefined) texts.set(name, now)
            }
            return texts
          })
        }),
        (responses) => ({ responses })
      )
    return handler
  })
)
