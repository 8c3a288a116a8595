/**
 * Checks what a pod would be started with, by the broker's own rules, so that a wrong setting never stops a node.
 */
import { type ConfigProblem, problemToString } from "@effectmq/schemas/config/ConfigError"
import { judge } from "@effectmq/schemas/config/Key"
import { environmentNameOf, keyNamed, keyNames, resolve } from "@effectmq/schemas/config/Settings"
import * as Result from "effect/Result"
import { brokerSettings, configEntries, podHostKeys } from "./BrokerSettings.js"
import { adminPort, rpcPort } from "./Names.js"
import type { Container, Variable } from "./Objects.js"
import { overrideProblem } from "./PodOverride.js"
import { podTemplate } from "./podTemplate.js"
import type { Refusal } from "./Refusals.js"
import { brokerContainerOf, type ClusterResource, type ClusterSpec, poolNames, votes } from "./Resources.js"
import type { Member } from "./Roster.js"

const problemsShownMax = 10

const reservedKeys =
  /^(node\.|data\.dir$|kafka\.listeners$|cluster\.(nodes|join|observer|replicas|secret|rpc\.|tls\.)|admin\.(http\.|token$)|(mqtt|kafka|amqp|rocketmq)\.(tcp|tls|ws|wss|quic)\.(host|port)$)/

/** The operator passes these by variables or relies on their defaults. Its flags win over all other variables. */
const reservedVariables = ["admin.token", "admin.http.port", "cluster.rpc.port", "cluster.secret", "cluster.nodes"].map(
  environmentNameOf
)

const keysByVariable = new Map(keyNames.map((key) => [environmentNameOf(key), key as string]))

const overridesOf = (spec: ClusterSpec) => [spec.podTemplate, ...poolNames.map((pool) => spec[pool]?.podTemplate)]

const reservedRefusal = (spec: ClusterSpec): Refusal | undefined => {
  const isAnyAddress = (key: string, value: string) => podHostKeys.includes(key) && (value === "::" || value === "0.0.0.0")
  const variables = [...(spec.env ?? []), ...overridesOf(spec).flatMap((override) => brokerContainerOf(override)?.env ?? [])]
  const reserved = [
    ...configEntries(spec.config).flatMap(([key, value]) => (reservedKeys.test(key) && !isAnyAddress(key, value) ? [key] : [])),
    ...variables.map(({ name }) => name).filter((name) => reservedVariables.includes(name))
  ]
  if (reserved.length === 0) return undefined
  return { reason: "ReservedSetting", message: `the operator sets these itself; remove them: ${reserved.join(", ")}` }
}

/** The operator does not know values that come from Secrets, so it accepts a conflict that such a value might resolve. */
const problemsOf = ({ args = [], env = [], envFrom = [] }: Container, member: Member): ReadonlyArray<ConfigProblem> => {
  const isKnown = ({ value, valueFrom }: Variable) => valueFrom === undefined && !String(value).includes("$(")
  const hidden = env.filter((variable) => !isKnown(variable) && !reservedVariables.includes(variable.name))
  const hiddenKeys = hidden.flatMap(({ name }) => keysByVariable.get(name) ?? [])
  const checked = env.filter((variable) => isKnown(variable) || !keysByVariable.has(variable.name))
  const environment = {
    ...Object.fromEntries(checked.map(({ name, value = "" }) => [name, String(value)])),
    EFFECTMQ_CLUSTER_SECRET: "0".repeat(48),
    EFFECTMQ_CLUSTER_NODES: `${votes(member.pool) ? member.id : member.id + 1}@voter:${rpcPort}`
  }
  const flags = args.filter((_, at) => args[at - 1] === "--set").map((flag) => flag.replaceAll("$$", "$"))
  const mayHideAnything = envFrom.length > 0 || env.some(({ name }) => name === "EFFECTMQ_CONFIG" || name === "EFFECTMQ_PARTS")
  const namesHiddenVariable = (flag: string) =>
    flag.includes("${") && (envFrom.length > 0 || hidden.some(({ name }) => flag.includes(name)))
  hiddenKeys.push(...flags.filter(namesHiddenVariable).map((flag) => flag.slice(0, flag.indexOf("="))))
  const resolved = resolve({ environment, flags: flags.filter((flag) => !namesHiddenVariable(flag)) })
  if (Result.isSuccess(resolved)) return []
  const sectionOf = (key: string) => key.split(".").slice(0, 2).join(".")
  return resolved.failure.problems.filter(({ expected, key, value }) => {
    const definition = keyNamed(key)
    if (definition === undefined || Result.isFailure(judge(definition, value))) return true
    const isRelated = (other: string) =>
      expected.includes(other) || sectionOf(other) === sectionOf(key) || (other.startsWith("auth.") && key.startsWith("auth."))
    return !mayHideAnything && !hiddenKeys.some(isRelated)
  })
}

const portProblems = (cluster: ClusterResource): ReadonlyArray<string> => {
  const { clientPorts, httpPorts, insideKafka } = brokerSettings(cluster)
  const taken = [
    { name: "admin", port: adminPort },
    { name: "rpc", port: rpcPort },
    ...[...clientPorts, ...insideKafka.map(({ podPort }) => podPort), ...httpPorts].filter(({ protocol }) => protocol === "TCP")
  ]
  return [
    ...(clientPorts.length === 0 ? ["every listener for clients is turned off"] : []),
    ...taken.flatMap(({ name, port }, at) => {
      const other = taken.slice(0, at).find((one) => one.port === port)
      if (port === 0) return [`the listener ${name} needs a fixed port`]
      return other === undefined ? [] : [`the listeners ${other.name} and ${name} both have the port ${port}`]
    })
  ]
}

export const settingsRefusal = (cluster: ClusterResource): Refusal | undefined => {
  const { spec } = cluster
  const [wrongOverride] = [...overridesOf(spec), spec.backup?.podTemplate].flatMap((override) => overrideProblem(override) ?? [])
  if (wrongOverride !== undefined) return { reason: "InvalidPodTemplate", message: wrongOverride }
  const reserved = reservedRefusal(spec)
  if (reserved !== undefined) return reserved
  const keys = configEntries(spec.config).map(([key]) => key)
  const problems = new Set([
    ...keys.filter((key, at) => keys.indexOf(key) < at).map((key) => `${key} is in config twice`),
    ...poolNames
      .filter((pool) => (spec[pool]?.replicas ?? 0) > 0)
      .flatMap((pool) => {
        const member: Member = { id: 1, pool, isFounder: votes(pool), phase: "member" }
        return problemsOf(podTemplate(cluster, member).spec.containers[0] as Container, member).map(problemToString)
      }),
    ...portProblems(cluster)
  ])
  if (problems.size === 0) return undefined
  return { reason: "InvalidSetting", message: [...problems].slice(0, problemsShownMax).join("; ") }
}
