/**
 * Authenticates a connection to another cluster with SASL: PLAIN [RFC 4616], SCRAM [RFC 5802] or OAUTHBEARER [RFC 7628].
 */
import { pbkdf2, randomBytes } from "node:crypto"
import { promisify } from "node:util"
import { inThreadPool } from "@effectmq/runtime/scheduler/ThreadPool"
import type { KafkaLogin } from "@effectmq/schemas/metadata/KafkaLogin"
import * as Scram from "@effectmq/security/sasl/core/Scram"
import { table as saslAuthenticate } from "../apis/SaslAuthenticate.js"
import { table as saslHandshake } from "../apis/SaslHandshake.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import type { BrokerConnection } from "./BrokerConnection.js"
import { errorNameOf } from "./errorNameOf.js"

type Sasl = NonNullable<KafkaLogin["sasl"]>
type Exchange = (message: string) => Promise<string>

/** A connection is replaced after this share of its session's lifetime [KIP-368]. */
const lifetimeShare = 0.8

/** A broker has answered the login, and has not accepted it. */
export class LoginRefused extends Error {}

const reasonLengthMax = 300

/** A broker can quote what it was sent: whole, in part, or encoded. So every long run of a token's characters is hidden too. */
const masked = (reason: string, secret: string): string => {
  const forms = secret === "" ? [] : [secret, encodeURIComponent(secret), JSON.stringify(secret).slice(1, -1)]
  return forms
    .reduce((text, form) => text.replaceAll(form, "***"), reason)
    .slice(0, 10 * reasonLengthMax)
    .replace(/[\w.+/=~%-]{12,}/g, (word) => (word.length > 64 || secret.includes(word.replace(/\.+$/, "")) ? "***" : word))
    .replace(/\p{Cc}+/gu, " ")
    .slice(0, reasonLengthMax)
}

const proveByScram = async (peer: string, { mechanism, password, username = "" }: Sasl, exchange: Exchange): Promise<void> => {
  const [hash, keyBytes] = mechanism === "SCRAM-SHA-256" ? (["sha256", 32] as const) : (["sha512", 64] as const)
  const nonce = randomBytes(18).toString("hex")
  const first = Scram.clientFirst(username, nonce)
  const serverFirst = await exchange(first)
  const challenge = Scram.parseServerFirst(nonce, serverFirst)
  if ("failed" in challenge) throw new LoginRefused(`${peer}'s SCRAM challenge is invalid`)
  const salted = await inThreadPool("hash", () =>
    promisify(pbkdf2)(password, challenge.salt, challenge.iterations, keyBytes, hash)
  )
  const { expected, message } = Scram.clientFinal(hash, first, serverFirst, salted)
  if ((await exchange(message)).split(",")[0] !== expected)
    throw new LoginRefused(`${peer} has not proved that it knows the password`)
}

/** The references in `sasl` must have been resolved. With OAUTHBEARER, the password is the token. */
export const logIn = async (connection: BrokerConnection, sasl: Sasl): Promise<void> => {
  const { mechanism, password, username = "" } = sasl
  const { peer } = connection.options
  const { errorCode, mechanisms } = await connection.call(saslHandshake, [1, 1], { mechanism })
  if (errorCode === ErrorCode.unsupportedSaslMechanism)
    throw new LoginRefused(`${peer} offers ${mechanisms}, and not ${mechanism}`)
  if (errorCode !== ErrorCode.none) throw new LoginRefused(`${peer} answered SaslHandshake with ${errorNameOf(errorCode)}`)
  const refusal = (reason: string) =>
    new LoginRefused(`${peer} has refused the login with ${mechanism}: ${masked(reason, password)}`)
  const exchange: Exchange = async (message) => {
    const answer = await connection.call(saslAuthenticate, [0, 2], { authBytes: Buffer.from(message) })
    if (answer.errorCode !== ErrorCode.none) throw refusal(answer.errorMessage || errorNameOf(answer.errorCode))
    if (answer.sessionLifetimeMs > 0) connection.expiresAtMs = performance.now() + lifetimeShare * answer.sessionLifetimeMs
    return answer.authBytes.toString()
  }
  if (mechanism === "PLAIN") return void (await exchange(`\0${username}\0${password}`))
  if (mechanism !== "OAUTHBEARER") return proveByScram(peer, sasl, exchange)
  const extensions = Object.entries(sasl.extensions ?? {}).map(([key, value]) => `${key}=${value}\x01`)
  const challenge = await exchange(`n,,\x01auth=Bearer ${password}\x01${extensions.join("")}\x01`)
  // A challenge in reply to a token describes why it was refused.
  if (challenge !== "") throw refusal(challenge)
}
