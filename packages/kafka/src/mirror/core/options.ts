/**
 * Checks a mirror's options, and finds their secrets. A secret may be a reference to a file or a variable of the broker, `${file:NAME}` or
 * `${env:NAME}`, as for a connector.
 */
import type { MirrorOptions } from "@effectmq/schemas/metadata/ClusterMirror"
import { isPlainUrl, loginProblem } from "@effectmq/schemas/metadata/KafkaLogin"
import type { BrokerAddress } from "../../client/Connections.js"

export const parseAddress = (text: string): BrokerAddress | undefined => {
  const [, host, port] = /^(\[[\da-f:.]+\]|[\w.-]+):(\d{1,5})$/i.exec(text) ?? []
  return Number(port) >= 1 && Number(port) <= 65_535 ? { host: host.replace(/^\[|\]$/g, ""), port: Number(port) } : undefined
}

export const referenceIn = (text: string): { readonly source: "env" | "file"; readonly name: string } | undefined => {
  const [, source, name] = /^\$\{(env|file):([^}]*)\}$/.exec(text) ?? []
  return source === "env" || source === "file" ? { source, name } : undefined
}

export const withoutSecrets = (options: MirrorOptions): MirrorOptions => {
  const hide = (text: string) => (referenceIn(text) === undefined ? "***" : text)
  // One PEM file often holds a certificate together with its key.
  const hideIfKey = (text: string | undefined) => (text?.includes("PRIVATE KEY") === true ? "***" : text)
  const { sasl, schemaRegistry, tls } = options
  return {
    ...options,
    ...(tls !== undefined && {
      tls: { ca: hideIfKey(tls.ca), certificate: hideIfKey(tls.certificate), key: tls.key && hide(tls.key) }
    }),
    ...(sasl !== undefined && { sasl: { ...sasl, password: hide(sasl.password) } }),
    ...(schemaRegistry?.password !== undefined && {
      schemaRegistry: { ...schemaRegistry, password: hide(schemaRegistry.password) }
    })
  }
}

/** No message repeats a value, which could be a misplaced secret. */
export const optionsProblem = (options: MirrorOptions): string | undefined => {
  const { brokers, schemaRegistry } = options
  if (brokers.some((broker) => parseAddress(broker) === undefined)) return "brokers: expected host:port"
  if (schemaRegistry !== undefined && !isPlainUrl(schemaRegistry.url))
    return "schemaRegistry.url: expected an HTTP URL without a login or a query"
  if (schemaRegistry?.username !== undefined && schemaRegistry.password === undefined)
    return "schemaRegistry: the password is missing"
  return loginProblem(options)
}
