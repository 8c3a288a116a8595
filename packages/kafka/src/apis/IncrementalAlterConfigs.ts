/**
 * IncrementalAlterConfigs: changes single configs of a topic, a group or the brokers.
 */
import * as Effect from "effect/Effect"
import { apiWith } from "../requests/Api.js"
import { Broker } from "../cluster/Broker.js"
import { ApiTable } from "../codec/ApiTable.js"
import { array, bool, int16, int32, int8, nullable, optional, string } from "../codec/Field.js"
import { resourceConfigs } from "../admin/resourceConfigs.js"
import { answerList } from "../requests/answerList.js"
import { alterTopic, changedText } from "../admin/alterTopic.js"
import { resource } from "../configs/describeConfigs.js"
import { withConfigs } from "../configs/topicConfigs.js"
import { afterCatchUp, TopicMaker } from "../topics/TopicMaker.js"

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

export const incrementalAlterConfigs = apiWith(
  table,
  Effect.all([Broker, TopicMaker, resourceConfigs]),
  (request, call, [{ options }, maker, others]) => {
    const altered = alterTopic(maker, options)(request, call, ({ configs }, before) => {
      const changes: Array<{ name: string; value: string | null }> = []
      for (const wish of configs) {
        const value = changedText(before, options.current, wish)
        if (value === undefined) return `${wish.name} is not a list, or the operation is unknown`
        changes.push({ name: wish.name, value })
      }
      return withConfigs(before, changes)
    })
    const namesTopic = request.resources.some(({ resourceType }) => resourceType === resource.topic)
    return afterCatchUp(maker, namesTopic, (behind) =>
      answerList(call, table, {
        field: "responses",
        rest: {},
        items: request.resources,
        each: (wanted) =>
          wanted.resourceType === resource.topic
            ? altered(wanted, behind)
            : others.alter(wanted, { isWhole: false, validateOnly: request.validateOnly }, call)
      })
    )
  }
)
