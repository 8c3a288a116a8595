/**
 * DescribeConfigs: the configs of topics and groups, and what this broker is set to.
 */
import { Metadata } from "@effectmq/metadata/Metadata"
import * as Effect from "effect/Effect"
import { api, type Call, type Handler } from "../requests/Api.js"
import { Broker } from "../cluster/Broker.js"
import { ApiTable, type RequestOf, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, between, bool, int16, int32, int8, nullable, optional, since, string } from "../codec/Field.js"
import { Administration } from "../admin/Administration.js"
import { withTopicSources } from "../admin/configSources.js"
import { resourceConfigs } from "../admin/resourceConfigs.js"
import { answerList } from "../requests/answerList.js"
import { showConnectorMark } from "../admin/mirrorConfigs/connectorMark.js"
import { siteByNode, siteTopic } from "../admin/mirrorConfigs/siteQuestions.js"
import { missingTopicCode } from "../topics/missingTopicCode.js"
import { resource, type ShownConfig, showTopicConfigs, source } from "../configs/describeConfigs.js"
import { isRefusedByName, maySee, maySeeConfigs, quietly } from "../access/rights.js"
import { historyConfigName, showHistories } from "../admin/mirrorConfigs/historyConfig.js"
import { originConfigName, showOrigin } from "../admin/mirrorConfigs/origin.js"

export const table = new ApiTable({
  key: 32,
  name: "DescribeConfigs",
  // Kafka 4 has dropped 0, with which older versions of Sarama list topics.
  versions: [0, 4],
  flexibleSince: 4,
  request: {
    resources: array({
      resourceType: int8,
      resourceName: string,
      configurationKeys: nullable(array(string))
    }),
    includeSynonyms: since(1, bool),
    includeDocumentation: since(3, bool)
  },
  response: {
    throttleTimeMs: optional(int32),
    results: array({
      errorCode: int16,
      errorMessage: optional(nullable(string), null),
      resourceType: int8,
      resourceName: string,
      configs: array({
        name: string,
        value: nullable(string),
        readOnly: bool,
        isDefault: between(0, 0, bool),
        configSource: since(1, int8),
        isSensitive: bool,
        synonyms: since(
          1,
          array({
            name: string,
            value: nullable(string),
            source: int8
          })
        ),
        configType: since(3, int8),
        documentation: since(3, nullable(string))
      })
    })
  }
})

type Wanted = RequestOf<typeof table>["resources"][number]
type Result = ResponseOf<typeof table>["results"][number]

type Refusal = Pick<Result, "errorCode" | "errorMessage">

const refusal = (errorCode: number, errorMessage: string): Refusal => ({ errorCode, errorMessage })

export const describeConfigs = api(
  table,
  Effect.map(Effect.all([Broker, resourceConfigs, Metadata, Administration]), ([{ options }, others, metadata, admin]) => {
    const configsOf = (wanted: Wanted, call: Call): ReadonlyArray<ShownConfig> | Refusal => {
      if (wanted.resourceType !== resource.topic) return others.show(wanted, call)
      const { client } = call
      const name = wanted.resourceName
      const topic = client.topics.get(name)
      if (topic !== undefined && maySeeConfigs(client, topic)) {
        const isNamed = (key: string) => wanted.configurationKeys?.includes(key) === true
        const shown = showTopicConfigs(topic, options.current)
        return [
          ...withTopicSources(metadata.image(), options.current, shown),
          ...showConnectorMark(metadata.image(), topic),
          ...(isNamed(originConfigName) ? showOrigin(metadata.image(), topic) : []),
          ...(isNamed(historyConfigName) ? [showHistories(client.topics, topic)] : [])
        ]
      }
      return isRefusedByName(client, "describe-configs", name) || (topic !== undefined && maySee(client, topic))
        ? refusal(ErrorCode.topicAuthorizationFailed, "not authorized to describe the configs of this topic")
        : refusal(missingTopicCode(name), "unknown topic")
    }

    const answer = (
      { includeDocumentation, includeSynonyms, resources }: RequestOf<typeof table>,
      call: Call,
      find = configsOf
    ) =>
      answerList(call, table, {
        field: "results",
        rest: {},
        items: resources,
        each: (wanted): Result => {
          const { configurationKeys, resourceName, resourceType } = wanted
          const found = find(wanted, call)
          if ("errorCode" in found) return { ...found, resourceType, resourceName, configs: [] }
          // An empty list asks for all, as in Kafka.
          const keys = new Set(configurationKeys)
          const shown = keys.size === 0 ? found : found.filter(({ name }) => keys.has(name))
          return {
            errorCode: ErrorCode.none,
            resourceType,
            resourceName,
            configs: shown.map(({ documentation, isUnset, ...config }) => ({
              ...config,
              value: isUnset === true ? null : config.value,
              // Version 0 tells only whether the resource itself sets the config.
              isDefault:
                resourceType === resource.topic ? config.configSource !== source.topic : config.configSource === source.default,
              synonyms: includeSynonyms
                ? (config.synonyms ?? [{ name: config.name, value: config.value, source: config.configSource }])
                : [],
              documentation: includeDocumentation ? documentation : null
            }))
          }
        }
      })

    const handler: Handler<typeof table> = (request, call) => {
      const [first, second] = request.resources
      const path = first?.resourceName === siteTopic && second === undefined ? first.configurationKeys?.[0] : undefined
      const site = siteByNode.get(metadata)
      if (path === undefined || site === undefined) return answer(request, call)
      const { client } = call
      const asked = site({ path, client, mayDescribe: admin.mayAdministerTenant(quietly(client), "describe") })
      return Effect.flatMap(asked, (configs) => answer(request, call, () => configs))
    }
    return handler
  })
)
