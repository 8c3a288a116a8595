/**
 * The ids by which two sites recognise the same rule or connector. They must stay the same between releases.
 */
import { createHash } from "node:crypto"
import type { ConnectorOptions } from "@effectmq/schemas/metadata/Connector"
import type { Rule } from "@effectmq/schemas/metadata/Rule"
import { stableJson } from "@effectmq/schemas/json/StableJson"
import { connectorInWords } from "./core/connectorInWords.js"
import { withoutSecrets } from "./core/secrets.js"

export const digestOf = (...parts: ReadonlyArray<string | undefined>): string =>
  createHash("sha256").update(JSON.stringify(parts)).digest("hex").slice(0, 16)

export const sharedIdOfRule = (name: string, { actions, sql }: Rule): string =>
  digestOf("rule", name, sql, stableJson(JSON.parse(JSON.stringify(actions))))

/** Each site may have its own login. */
const withoutLogin = (address: string): string => address.split("?")[0].replace(/\/\/[^/]*@/, "//")

const loginName = /^(u|p|code|jwt|key|sig|s[eptv]|user(name)?|pass|pwd|auth(orization)?|expires|x-amz-.*)$/i
const loginSuffix = /(password|token|secret|signature|credentials?|(api|access|subscription)[-_]?key)$/i

const isHttpChoice = (name: string): boolean => !loginName.test(name) && !loginSuffix.test(name)
const isPostgresChoice = (name: string): boolean => ["dbname", "host", "options", "port"].includes(name)

/** A query can choose the database or the table, as in InfluxDB and ClickHouse. */
const choicesIn = (url: string, isChoice: (name: string) => boolean): ReadonlyArray<string> =>
  [...new URLSearchParams(/\?.*/s.exec(url)?.[0])].flatMap(([name, value]) => (isChoice(name) ? [`${name}=${value}`] : [])).sort()

/** Everything that decides where the records end up. */
const targetOf = (options: ConnectorOptions): ReadonlyArray<string | undefined> => {
  const address = withoutLogin(connectorInWords(withoutSecrets(options)).target)
  switch (options.type) {
    case "webhook":
      // The description hides the path of a webhook.
      return [withoutLogin(options.url), ...choicesIn(options.url, isHttpChoice)]
    case "postgres":
      return [address, ...choicesIn(options.url, isPostgresChoice)]
    case "mqtt":
      return [address, options.remotePrefix || undefined]
    case "shovel":
      return [address, options.to.routingKey]
    case "parquet":
      return [
        address,
        options.iceberg === undefined
          ? (options.azure?.endpoint ?? (options.s3 && withoutLogin(options.s3.endpoint)))
          : options.iceberg.warehouse
      ]
    case "kafka":
      return [address]
  }
}

/** The positions in an Iceberg table do not depend on the connector's name. */
export const sharedIdOfConnector = (name: string, options: ConnectorOptions): string =>
  digestOf(options.type, options.type === "parquet" && options.iceberg !== undefined ? "" : name, ...targetOf(options))

/** A connector whose target has its position reports a second position under this id, which waits for the copy of its dead letters. */
export const deadLettersIdOf = (sharedId: string | undefined): string => digestOf("dead letters", sharedId)

/** Identifies the part of a connector that reads another system. It is undefined if there is no such part. */
export const inboundIdOf = (name: string, options: ConnectorOptions): string | undefined => {
  const sharedId = sharedIdOfConnector(name, options)
  if (options.type === "mqtt") {
    const { clientId, localPrefix = "", subscribe = [] } = options
    return subscribe.length === 0 ? undefined : digestOf(sharedId, clientId, localPrefix, ...[...subscribe].sort())
  }
  const isInbound =
    (options.type === "kafka" && options.intoTopic !== undefined) ||
    (options.type === "shovel" && options.from?.url !== undefined)
  return isInbound ? digestOf(sharedId, withoutLogin(connectorInWords(withoutSecrets(options)).source)) : undefined
}

const relativeHost = /\/\/([\w-]+|127(\.\d+){3}|\[::1\]|[\w.-]+\.(svc|local|localhost))(:\d+)?(\/|,|$)/

/** A reference to a secret is either shown as it is, or hidden. */
const isRelative = (address = ""): boolean =>
  !/^(s3|az):\/\//.test(address) && (relativeHost.test(address) || /\$\{(env|file):|\*\*\*/.test(address))

/** Whether the same address can name another target at each site: a folder, a local host name, or a reference to a secret. */
export const hasRelativeTarget = (options: ConnectorOptions): boolean =>
  (options.type === "parquet" && options.iceberg === undefined && options.folder !== undefined) ||
  targetOf(options).some(isRelative)

/** Whether the address that an inbound connector reads can name another system at each site. */
export const hasRelativeSource = (options: ConnectorOptions): boolean => {
  const { source, target } = connectorInWords(withoutSecrets(options))
  return isRelative(withoutLogin(options.type === "mqtt" ? target : source))
}
