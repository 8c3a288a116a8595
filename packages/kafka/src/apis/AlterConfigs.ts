/**
 * AlterConfigs: sets all configs of a topic, a group or the brokers anew; one that is not named goes back to its default.
 */
import * as Effect from "effect/Effect"
import { apiWith } from "../requests/Api.js"
import { Broker } from "../cluster/Broker.js"
import { ApiTable } from "../codec/ApiTable.js"
import { array, bool, int16, int32, int8, nullable, optional, string } from "../codec/Field.js"
import { answerList } from "../requests/answerList.js"
import { alterTopic } from "../admin/alterTopic.js"
import { isForeign, withConfigs } from "../configs/topicConfigs.js"
import { afterCatchUp, TopicMaker } from "../topics/TopicMaker.js"
import { resourceConfigs } from "../admin/resourceConfigs.js"
import { resource } from "../configs/describeConfigs.js"

const table = new ApiTable({
  key: 33,
  name: "AlterConfigs",
  versions: [0, 2],
  flexibleSince: 2,
  request: {
    resources: array({
      resourceType: int8,
      resourceName: string,
      configs: array({
        name: string,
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

export const alterConfigs = apiWith(
  table,
  Effect.all([Broker, TopicMaker, resourceConfigs]),
  (request, call, [{ options }, maker, others]) => {
    const altered = alterTopic(maker, options)(
      request,
      call,
      // A client that omits an `effectmq.*` config leaves it unchanged.
      ({ configs }, before) => withConfigs(new Map([...before].filter(([name]) => isForeign(name))), configs)
    )
    const how = { isWhole: true, validateOnly: request.validateOnly }
    const namesTopic = request.resources.some(({ resourceType }) => resourceType === resource.topic)
    return afterCatchUp(maker, namesTopic, (behind) => {
      const each = (wanted: (typeof request.resources)[number]) =>
        wanted.resourceType === resource.topic ? altered(wanted, behind) : others.alter(wanted, how, call)
      return answerList(call, table, { field: "responses", rest: {}, items: request.resources, each })
    })
  }
)
