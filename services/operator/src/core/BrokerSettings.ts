/**
 * The broker's settings as a cluster's spec gives them, and the listeners that follow from them. Pods and Services take their ports from here.
 */
import { isSecurityKey } from "@effectmq/schemas/config/SecurityKeys"
import { judge, valueOfText } from "@effectmq/schemas/config/Key"
import { environmentNameOf, type KeyName, keyNamed } from "@effectmq/schemas/config/Settings"
import * as Result from "effect/Result"
import { isRecord, mergeByKey, type Variable } from "./Objects.js"
import { brokerContainerOf, type ClusterResource, type ClusterSpec } from "./Resources.js"

export const clientsTlsPath = "/etc/effectmq/clients-tls"
export const nodesTlsPath = "/etc/effectmq/nodes-tls"

/** As `--set` takes them. */
export type Flags = Readonly<Record<string, string>>

/** Keys may be nested, as in the broker's file and after Helm's `--set`. A key that is given twice appears twice. */
export const configEntries = (config: ClusterSpec["config"] = {}, prefix = ""): ReadonlyArray<readonly [string, string]> =>
  Object.keys(config)
    .toSorted()
    .flatMap((part) => {
      const [key, value] = [prefix + part, config[part]]
      // An empty security setting is passed on, so that the check of the settings refuses it.
      if (value === null) return keyNamed(key) !== undefined && isSecurityKey(key) ? [[key, ""] as const] : []
      if (isRecord(value) && keyNamed(key) === undefined) return configEntries(value, `${key}.`)
      return [[key, typeof value === "string" ? value : JSON.stringify(value)] as const]
    })

export const keyPair = (prefix: string, path: string): Flags => ({
  [`${prefix}.tls.certFile`]: `${path}/tls.crt`,
  [`${prefix}.tls.keyFile`]: `${path}/tls.key`
})

export interface Port {
  readonly name: string
  readonly port: number
  readonly protocol: "TCP" | "UDP"
}

interface Listener {
  readonly name: string
  readonly port: KeyName
  readonly host: KeyName
  /** All of these must be true or set. */
  readonly needs: ReadonlyArray<KeyName>
}

const transport = (name: string, prefix: string, ...needs: ReadonlyArray<KeyName>): Listener => ({
  name,
  port: `${prefix}.port` as KeyName,
  host: `${prefix}.host` as KeyName,
  needs: [`${prefix}.enabled` as KeyName, ...needs]
})

const clientListeners: ReadonlyArray<Listener> = [
  transport("mqtt", "mqtt.tcp"),
  transport("mqtt-ws", "mqtt.ws"),
  transport("kafka", "kafka.tcp"),
  transport("amqp", "amqp.tcp"),
  transport("amqp-ws", "amqp.ws"),
  transport("rocketmq", "rocketmq.tcp", "rocketmq.enabled"),
  transport("mqtt-tls", "mqtt.tls", "mqtt.tls.certFile"),
  transport("mqtt-wss", "mqtt.wss", "mqtt.tls.certFile"),
  transport("kafka-tls", "kafka.tls", "kafka.tls.certFile"),
  transport("amqp-tls", "amqp.tls", "amqp.tls.certFile"),
  transport("amqp-wss", "amqp.wss", "amqp.tls.certFile"),
  transport("rocketmq-tls", "rocketmq.tls", "rocketmq.enabled", "rocketmq.tls.certFile"),
  transport("mqtt-quic", "mqtt.quic", "mqtt.tls.certFile")
]

const httpListeners: ReadonlyArray<Listener> = [
  transport("registry", "registry.http"),
  transport("amqp-http", "amqp.http"),
  { ...transport("registry-tls", "registry.http", "admin.tls.certFile"), port: "registry.https.port" },
  { ...transport("amqp-https", "amqp.http", "admin.tls.certFile"), port: "amqp.https.port" }
]

/** Probes, the operator and the other nodes call these at the pod's address. */
export const podHostKeys: ReadonlyArray<string> = ["admin.http.host", "cluster.rpc.host"]

/** With `externalKafka`, the default Kafka listeners advertise the outside addresses, and each gets a twin for clients inside Kubernetes. */
export interface InsideKafkaListener {
  /** The port of the default listener, as Services show it. */
  readonly servicePort: Port
  readonly podPort: Port
  readonly host: string
  readonly tls: boolean
}

const insideKafkaPorts = [
  { twinOf: "kafka", name: "kafka-in", port: 9094, tls: false },
  { twinOf: "kafka-tls", name: "kafka-in-tls", port: 9095, tls: true }
] as const

export interface BrokerSettings {
  /** The same for all nodes. */
  readonly flags: Flags
  /** The ports of the messaging protocols. */
  readonly clientPorts: ReadonlyArray<Port>
  readonly insideKafka: ReadonlyArray<InsideKafkaListener>
  /** Whether the spec sets `kafka.advertised.host` itself. */
  readonly namesKafkaHost: boolean
  /** The ports of the schema registry and RabbitMQ's HTTP API. */
  readonly httpPorts: ReadonlyArray<Port>
  /** Set if other pods can reach the admin API over TLS, with the certificate in this Secret. */
  readonly adminTls: { readonly secretName: string; readonly port: number } | undefined
  readonly stopTimeoutSeconds: number
}

export const isLoopback = (host: unknown): boolean => /^(localhost$|::1$|127\.)/.test(String(host))

const derive = ({ context, metadata, spec }: ClusterResource): BrokerSettings => {
  const flags: Record<string, string> = Object.fromEntries(configEntries(spec.config))
  const variables = mergeByKey(spec.env ?? [], brokerContainerOf(spec.podTemplate)?.env ?? [], "name") as ReadonlyArray<Variable>
  const variableOf = (key: string) => {
    const wanted = variables.length === 0 ? undefined : environmentNameOf(key)
    return variables.find(({ name }) => name === wanted)
  }
  /** A wrong value counts as unset here; `settingsRefusal` reports it. */
  const setting = (key: KeyName): unknown => {
    const [definition, text] = [keyNamed(key), flags[key] ?? variableOf(key)?.value]
    if (definition === undefined || text === undefined) return definition?.fallback
    return Result.getOrElse(judge(definition, valueOfText(definition, text)), () => definition.fallback)
  }
  const setDefault = (key: string, value: string) => {
    if (flags[key] === undefined && variableOf(key) === undefined) flags[key] = value
  }

  setDefault("auth.required", String(setting("auth.allowAnonymous") !== true))
  if (spec.tls?.clientsSecret !== undefined) {
    const prefixes = ["mqtt", "kafka", "amqp", "admin", ...(setting("rocketmq.enabled") === true ? ["rocketmq"] : [])]
    for (const prefix of prefixes) Object.assign(flags, keyPair(prefix, clientsTlsPath))
  }
  if (setting("mqtt.tls.certFile") !== undefined) setDefault("mqtt.tls.port", "8883")

  // A socket on `::` takes IPv4 too. It is not the default everywhere, because a kernel without IPv6 refuses it.
  const hasIpv6 =
    (spec.ipFamilies?.includes("IPv6") ?? context?.isIpv6 === true) || podHostKeys.some((key) => flags[key] === "::")
  const anyAddress = hasIpv6 ? "::" : "0.0.0.0"
  const enabled = (listeners: ReadonlyArray<Listener>) => listeners.filter(({ needs }) => needs.every(setting))
  const [clients, http] = [enabled(clientListeners), enabled(httpListeners)]
  for (const key of podHostKeys) flags[key] ??= anyAddress
  for (const { host } of hasIpv6 ? [...clients, ...http] : http) setDefault(host, anyAddress)
  if (hasIpv6) setDefault("admin.tls.host", anyAddress)

  const portsOf = (listeners: ReadonlyArray<Listener>) =>
    listeners
      .filter(({ host }) => !isLoopback(setting(host)))
      .map(({ name, port }): Port => ({ name, port: Number(setting(port)), protocol: name === "mqtt-quic" ? "UDP" : "TCP" }))
  const clientPorts = portsOf(clients)
  const insideKafka = insideKafkaPorts.flatMap(({ name, port, tls, twinOf }): ReadonlyArray<InsideKafkaListener> => {
    const servicePort = spec.externalKafka && clientPorts.find((one) => one.name === twinOf)
    return servicePort === undefined ? [] : [{ servicePort, podPort: { name, port, protocol: "TCP" }, host: anyAddress, tls }]
  })
  // Every node is the whole RocketMQ broker, so clients are sent to the Service, which outlives a pod. With TLS there are two ports and
  // still one setting, so it stays unset and each client is told the pod and port that it reached.
  const [rocketMq, ...more] = clientPorts.filter(({ name }) => name.startsWith("rocketmq"))
  if (rocketMq !== undefined && more.length === 0)
    setDefault("rocketmq.advertised.address", `${metadata.name}.${metadata.namespace}.svc:${rocketMq.port}`)
  // The nodes' certificate protects the requests of the operator and the backup job. It does not name a Service, so it adds no port to one.
  const nodesSecret =
    (flags["admin.tls.certFile"] ?? variableOf("admin.tls.certFile")) === undefined ? spec.tls?.nodesSecret : undefined
  if (nodesSecret !== undefined) Object.assign(flags, keyPair("admin", nodesTlsPath))
  const secretName = isLoopback(setting("admin.tls.host")) ? undefined : (spec.tls?.clientsSecret ?? nodesSecret)
  const adminTls = secretName === undefined ? undefined : { secretName, port: Number(setting("admin.tls.port")) }
  return {
    flags,
    clientPorts,
    insideKafka,
    namesKafkaHost: (flags["kafka.advertised.host"] ?? variableOf("kafka.advertised.host")) !== undefined,
    httpPorts: portsOf(http),
    adminTls,
    stopTimeoutSeconds: Number(setting("cluster.stopTimeoutSeconds"))
  }
}

const derivedByCluster = new WeakMap<ClusterResource, BrokerSettings>()

export const brokerSettings = (cluster: ClusterResource): BrokerSettings => {
  const derived = derivedByCluster.get(cluster) ?? derive(cluster)
  derivedByCluster.set(cluster, derived)
  return derived
}
