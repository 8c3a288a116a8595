/**
 * Shows and changes the configs of groups and brokers, for the APIs that also do so for topics.
 */
import { mayManage } from "../access/rights.js"
import { sameConfig } from "@effectmq/metadata/core/deciders/preconditions"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type { Call } from "../requests/Api.js"
import { Broker } from "../cluster/Broker.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { mayDoWithGroup } from "../access/groupRights.js"
import { operation } from "./alterTopic.js"
import { canonicalText } from "../configs/ConfigDefinition.js"
import { brokerConfigTypeOf, resource, type ShownConfig, showBrokerConfigs, source } from "../configs/describeConfigs.js"
import { groupConfigs, groupTexts } from "../groups/groupConfigs.js"
import { repeatsIn } from "../requests/repeats.js"
import { Administration, failed, notAdministrator, type Outcome, succeeded } from "./Administration.js"
import { brokerConfigs } from "./brokerConfigs.js"
import { showTopicDefaults, withBrokerSources } from "./configSources.js"
import { fixedBrokerConfigs } from "./fixedBrokerConfigs.js"

interface Resource {
  readonly resourceType: number
  readonly resourceName: string
}

interface Wish extends Resource {
  readonly configs: ReadonlyArray<{ readonly name: string; readonly value: string | null; readonly configOperation?: number }>
}

/** null removes a config. */
type Changes = ReadonlyMap<string, string | null>

const otherResource = failed(ErrorCode.invalidRequest, "only topics, groups and brokers have configs here: see effectmq config")
const groupDenied = failed(ErrorCode.groupAuthorizationFailed, "not authorized to access this group's configs")
const invalid = (message: string) => failed(ErrorCode.invalidConfig, message)

export const resourceConfigs = Effect.gen(function* () {
  const admin = yield* Administration
  const broker = yield* Broker
  const { nodeId, options, replicationFactor } = broker

  const showGroup = (groupId: string, { client }: Call): ReadonlyArray<ShownConfig> | Outcome => {
    if (!admin.mayAdministerTenant(client) && !mayDoWithGroup(client, "describe-configs", groupId)) return groupDenied
    if (groupId === "") return failed(ErrorCode.invalidRequest, "the group has no name")
    const texts = groupTexts(admin.image(), client.principal.tenant, groupId)
    return groupConfigs(options.current.groups).map(({ doc, fallback, name, type }) => ({
      name,
      value: texts.get(name) ?? fallback,
      readOnly: false,
      configSource: texts.has(name) ? source.group : source.default,
      isSensitive: false,
      configType: type,
      documentation: doc
    }))
  }

  /** "" asks for what is set for all brokers. */
  const showBroker = (name: string, { client, session }: Call): ReadonlyArray<ShownConfig> | Outcome => {
    if (!admin.mayAdministerTenant(client, "describe-configs")) return notAdministrator
    if (name !== "" && name !== String(nodeId)) return failed(ErrorCode.invalidRequest, `this is broker ${nodeId}`)
    const node = admin.image().nodesById.get(String(nodeId))
    const rack = admin.image().locationsByNode.get(String(nodeId))?.rack
    const { connection } = session
    const usesSasl = client.principal.user !== undefined && connection.peerCertificate === undefined
    const fixed = fixedBrokerConfigs({ broker, node, rack, origin: session, usesSasl })
    const shownByName = new Map(
      [...showTopicDefaults(options.current), ...showBrokerConfigs(options.current, replicationFactor()), ...fixed].map(
        (config) => [config.name, config]
      )
    )
    for (const { key, name, read } of brokerConfigs) {
      const value = read(options.current)
      shownByName.set(name, {
        name,
        value: String(value),
        readOnly: admin.judgeSetting === undefined,
        configSource: source.broker,
        isSensitive: false,
        configType: brokerConfigTypeOf(name, value),
        documentation: `${shownByName.get(name)?.documentation ?? ""} The key ${key} of effectmq config.`.trim()
      })
    }
    const shown = withBrokerSources(admin.image(), [...shownByName.values()])
    return shown.filter(({ configSource }) => name !== "" || configSource === source.cluster)
  }

  const alterGroup = (name: string, changes: Changes, validateOnly: boolean, call: Call): Effect.Effect<Outcome> | Outcome => {
    const { client } = call
    if (!admin.mayAdministerTenant(client) && !mayManage(client, "alter-configs", `$groups/${name}`)) {
      return groupDenied
    }
    if (name === "") return failed(ErrorCode.invalidRequest, "the group has no name")
    const definitions = groupConfigs(options.current.groups)
    const values: Array<{ key: string; value: string }> = []
    for (const [key, text] of changes) {
      if (text === null) continue
      const definition = definitions.find((one) => one.name === key)
      if (definition === undefined) return invalid(`a group has no config ${key} here`)
      const value = canonicalText(definition.type, text)
      if (!definition.accepts(value)) return invalid(`${key} must be ${definition.expected}`)
      values.push({ key, value })
    }
    if (validateOnly) return succeeded
    const removed = definitions.flatMap((one) => (changes.get(one.name) === null ? [one.name] : []))
    return admin.submit(
      call,
      { _tag: "ChangeConfigs", tenant: client.principal.tenant, kind: "group", name, values, removed },
      { change: "group-configure", target: name, detail: JSON.stringify({ values, removed }) }
    )
  }

  const alterBroker = (name: string, changes: Changes, validateOnly: boolean, call: Call): Effect.Effect<Outcome> | Outcome => {
    const { configByKey, nodesById } = admin.image()
    if (!admin.mayAdministerTenant(call.client, "alter-configs")) return notAdministrator
    // A config that is not set is removed already. kafka-reassign-partitions clears its throttles this way.
    const wanted = [...changes]
      .map(([configName, text]) => ({ configName, text, config: brokerConfigs.find((one) => one.name === configName) }))
      .filter(({ config, text }) => text !== null || (config !== undefined && configByKey.has(config.key)))
    if (wanted.length === 0) return succeeded
    if (!admin.mayAdministerCluster(call.client)) {
      return failed(
        ErrorCode.clusterAuthorizationFailed,
        "broker settings apply to all tenants: they require the role administrator"
      )
    }
    if (name !== "" && (name !== String(nodeId) || nodesById.size > 1)) {
      return failed(ErrorCode.invalidRequest, "a setting applies to all brokers: change it with --entity-default")
    }
    const { judgeSetting } = admin
    if (judgeSetting === undefined) return failed(ErrorCode.invalidRequest, "this server's settings are fixed in code")
    const stored = new Map(configByKey)
    const steps: Array<Effect.Effect<Outcome>> = []
    for (const { config, configName, text } of wanted) {
      if (config === undefined) return invalid(`${configName} cannot be set here: see effectmq config`)
      const { key } = config
      const value = text === null ? undefined : config.valueOf(text.trim())
      if (text !== null && value === undefined) return invalid(`${configName} cannot be ${text}`)
      const verdict = judgeSetting(stored, key, value)
      if (Result.isFailure(verdict)) return invalid(`${configName}: ${verdict.failure}`)
      if (value === undefined) stored.delete(key)
      else stored.set(key, value)
      // The value is judged again when its turn comes, because another request may have changed a setting that conflicts with it.
      const step = admin.update(call, (image) => {
        const now = judgeSetting(new Map(image.configByKey), key, value)
        if (Result.isFailure(now)) return invalid(`${configName}: ${now.failure}`)
        const preconditions = [sameConfig(image)]
        return value === undefined
          ? { command: { _tag: "UnsetConfig", key, preconditions }, audited: { change: "config-unset", target: key } }
          : {
              command: { _tag: "SetConfig", key, value, preconditions },
              audited: { change: "config-set", target: key, detail: String(value) }
            }
      })
      steps.push(step)
    }
    if (validateOnly) return succeeded
    return Effect.reduce(
      steps,
      () => succeeded,
      (outcome, step) => (outcome === succeeded ? step : Effect.succeed(outcome))
    )
  }

  const outcomeOf = ({ configs, resourceName, resourceType }: Wish, isWhole: boolean, validateOnly: boolean, call: Call) => {
    if (resourceType !== resource.group && resourceType !== resource.broker) return otherResource
    if (configs.some(repeatsIn(configs, ({ name }) => name)))
      return failed(ErrorCode.invalidRequest, "duplicate config in the request")
    if (
      configs.some(
        ({ configOperation = operation.set }) => configOperation !== operation.set && configOperation !== operation.delete
      )
    ) {
      return invalid("no config of a group or broker is a list: they can only be set and deleted")
    }
    const known = resourceType === resource.group ? groupConfigs(options.current.groups) : brokerConfigs
    const changes = new Map<string, string | null>(isWhole ? known.map(({ name }) => [name, null]) : [])
    for (const { configOperation, name, value } of configs) changes.set(name, configOperation === operation.delete ? null : value)
    return (resourceType === resource.group ? alterGroup : alterBroker)(resourceName, changes, validateOnly, call)
  }

  return {
    show: ({ resourceName, resourceType }: Resource, call: Call): ReadonlyArray<ShownConfig> | Outcome => {
      if (resourceType === resource.group) return showGroup(resourceName, call)
      return resourceType === resource.broker ? showBroker(resourceName, call) : otherResource
    },
    /** `isWhole`: configs that are not named go back to their defaults. */
    alter: (wish: Wish, how: { readonly isWhole: boolean; readonly validateOnly: boolean }, call: Call) => {
      const outcome = outcomeOf(wish, how.isWhole, how.validateOnly, call)
      return Effect.map("errorCode" in outcome ? Effect.succeed(outcome) : outcome, (one) => ({ ...wish, ...one }))
    }
  }
})
