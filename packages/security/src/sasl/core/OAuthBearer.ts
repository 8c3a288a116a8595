/**
 * How tokens arrive: as the client's message of SASL OAUTHBEARER [RFC 7628 3.1], or in place of a password.
 */
export const bearerMethod = "OAUTHBEARER"

/** With this user name, or with none, a password is a token. A JWT is recognised with any. */
export const tokenUsername = "oauth2"

export const tokenBytesMax = 65_535

export interface BearerMessage {
  /** The authorization identity; undefined: the token's own. */
  readonly actsAs: string | undefined
  readonly token: string
}

const token68 = /^[\w.~+/-]+=*$/

/** `n,[a=name],^Aauth=Bearer TOKEN^A[key=value^A]^A`, or the bare token. */
export const parseBearerMessage = (message: string): BearerMessage | undefined => {
  if (token68.test(message)) return { actsAs: undefined, token: message }
  const [header = "", ...pairs] = message.split("\x01")
  const gs2 = /^[ny],(?:a=([^,]+))?,$/.exec(header)
  const token = pairs
    .find((pair) => /^auth=bearer /i.test(pair))
    ?.slice("auth=bearer ".length)
    .trim()
  if (gs2 === null || token === undefined || token === "" || !message.endsWith("\x01\x01")) return undefined
  return { actsAs: gs2[1]?.replaceAll("=2C", ",").replaceAll("=3D", "="), token }
}

/** Three parts of base64url, the first a JSON object. */
export const isJwt = (text: string): boolean => /^e[wy][\w-]{10,}\.[\w-]+\.[\w-]*$/.test(text)
