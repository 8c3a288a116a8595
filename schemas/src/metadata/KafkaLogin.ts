/**
 * How a mirror or a connector logs in at another Kafka cluster.
 */
import * as Schema from "effect/Schema"
import { isPrivateUrl } from "../limits/isPrivateUrl.js"

const text = (lengthMax: number) => Schema.String.check(Schema.isMinLength(1), Schema.isMaxLength(lengthMax))

const secret = text(16_384)

export const saslMechanisms = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"] as const

export const oauthFields = {
  tokenUrl: Schema.optional(text(2048)),
  scope: Schema.optional(text(1024)),
  /** Sent with an OAUTHBEARER token [KIP-342], such as Confluent Cloud's `logicalCluster`. */
  extensions: Schema.optional(Schema.Record(Schema.String, text(1024)))
}

export const KafkaLogin = Schema.Struct({
  /** All three are PEM. Without `ca`, the system's authorities are trusted. */
  tls: Schema.optional(
    Schema.Struct({ ca: Schema.optional(text(65_536)), certificate: Schema.optional(secret), key: Schema.optional(secret) })
  ),
  /** With OAUTHBEARER, the password is a token. With `tokenUrl` too, the user name and the password are those of an OAuth client. */
  sasl: Schema.optional(
    Schema.Struct({
      mechanism: Schema.Literals(saslMechanisms),
      username: Schema.optional(text(1024)),
      password: secret,
      ...oauthFields
    })
  ),
  /** Logs in at Amazon MSK in this region with the node's own AWS credentials, instead of `sasl`. */
  iamRegion: Schema.optional(text(64).check(Schema.isPattern(/^[a-z\d-]+$/)))
})
export type KafkaLogin = typeof KafkaLogin.Type

/** URLs are shown, so they must have no place for a secret. */
export const isPlainUrl = (text: string): boolean => {
  const url = URL.canParse(text) ? new URL(text) : undefined
  return url !== undefined && /^https?:$/.test(url.protocol) && url.username + url.password + url.search + url.hash === ""
}

/** `path` is where the options have the fields of `sasl`. No message repeats a value, which could be a misplaced secret. */
export const loginProblem = ({ iamRegion, sasl, tls }: KafkaLogin, path = "sasl."): string | undefined => {
  if ((tls?.certificate === undefined) !== (tls?.key === undefined)) return "tls: a client certificate and its key go together"
  if (iamRegion !== undefined && (tls === undefined || sasl !== undefined)) return "iamRegion needs TLS, and no other login"
  if (sasl === undefined) return undefined
  const { extensions, mechanism, scope, tokenUrl, username } = sasl
  if (tokenUrl !== undefined && mechanism !== "OAUTHBEARER") return `${path}tokenUrl needs the mechanism OAUTHBEARER`
  if (tokenUrl !== undefined && !(isPlainUrl(tokenUrl) && isPrivateUrl(tokenUrl)))
    return `${path}tokenUrl: expected an https URL without a login or a query`
  if (extensions !== undefined && mechanism !== "OAUTHBEARER") return `${path}extensions needs the mechanism OAUTHBEARER`
  // [RFC 7628 3.1]
  if (Object.entries(extensions ?? {}).some(([key, value]) => key === "auth" || !/^[a-z]+$/i.test(key) || /[^ -~]/.test(value)))
    return `${path}extensions: a name has only letters and is not auth, and a value has only printable ASCII characters`
  if (scope !== undefined && tokenUrl === undefined) return `${path}scope needs ${path}tokenUrl`
  if (username === undefined && (mechanism !== "OAUTHBEARER" || tokenUrl !== undefined)) return "sasl: the user name is missing"
  return undefined
}
