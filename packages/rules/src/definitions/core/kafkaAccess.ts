/**
 * The addresses and the login of a Kafka connector, from its URL and its other options. Its secrets must have been resolved.
 */
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import type { KafkaLogin } from "@effectmq/schemas/metadata/KafkaLogin"

export const bootstrapBrokersOf = ({ brokers = [], url }: OptionsOf<"kafka">) => {
  const { hostname, port } = new URL(url)
  return [`${hostname}:${port || 9092}`, ...brokers].map((address) => ({
    host: address.slice(0, address.lastIndexOf(":")).replace(/^\[|\]$/g, ""),
    port: Number(address.slice(address.lastIndexOf(":") + 1))
  }))
}

export const loginOf = ({ extensions, iamRegion, scope, tls, tokenUrl, url, ...options }: OptionsOf<"kafka">): KafkaLogin => {
  const { mechanism = tokenUrl === undefined ? "PLAIN" : "OAUTHBEARER" } = options
  const parsed = new URL(url)
  const [username, password] = [parsed.username, parsed.password].map(decodeURIComponent)
  const hasSasl = mechanism === "OAUTHBEARER" ? password !== "" : username !== ""
  return {
    tls: parsed.protocol === "kafkas:" ? (tls ?? {}) : undefined,
    sasl: hasSasl ? { mechanism, username: username || undefined, password, tokenUrl, scope, extensions } : undefined,
    iamRegion
  }
}
