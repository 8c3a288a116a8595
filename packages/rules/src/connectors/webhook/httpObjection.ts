/** Classifies the error responses that a webhook receives. */
import type { HttpHead } from "@effectmq/runtime/http/HttpMessages"
import { retryAfterMs } from "@effectmq/schemas/limits/HttpAnswers"
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import { hidden } from "../../definitions/core/secrets.js"
import { Template } from "../../core/Template.js"
import { ErrorResponse, Refusal } from "../../Connector.js"

/** The server objects to a record of the request. */
const refusing: ReadonlySet<number> = new Set([400, 409, 413, 414, 415, 422, 431])
/** ClickHouse's codes for a value that it cannot parse or convert, and for a violated constraint. It sends some of them with the status 500. */
const clickHouseRowError = /^Code: (6|25|26|27|38|41|69|72|117|130|131|349|376|469)[.,] .*DB::/
const retryAfterMsMax = 3_600_000
const quotedLengthMax = 800
const keyLengthMin = 16

const wordsOf = (texts: ReadonlyArray<string>, lengthMin: number): ReadonlyArray<string> =>
  texts
    .flatMap((text) => new Template(text).literals)
    .flatMap((literal) => literal.split(/[\s/?&=:;,"']+/))
    .filter((word) => word.length >= lengthMin)

const decoded = (word: string): string => {
  try {
    return decodeURIComponent(word)
  } catch {
    return word
  }
}

/** Returns a function that shortens a server's text, and masks what could be a secret of the webhook. Some servers quote the request. */
export const quoterOf = ({ body = "", headers = {}, url }: OptionsOf<"webhook">): ((text: string) => string) => {
  const { password, username } = new URL(new Template(url).literals.join("x"))
  // Some services take their key as the user name, with an empty or a dummy password.
  const key = password === "" || username.length >= keyLengthMin ? username : ""
  const basic = username + password === "" ? "" : Buffer.from(decoded(`${username}:${password}`)).toString("base64")
  const login = [key, password, basic].filter((word) => word !== "")
  const words = [
    ...login,
    ...wordsOf([url.replace(/^\w+:\/\/[^/?]*/, ""), ...Object.values(headers)], 6),
    ...wordsOf([body], keyLengthMin)
  ]
  const secrets = [...new Set([...words, ...words.map(decoded)])].sort((one, other) => other.length - one.length)
  return (text) =>
    secrets
      .reduce((masked, secret) => masked.replaceAll(secret, hidden), text)
      .replace(/[\s\p{Cc}]+/gu, " ")
      .trim()
      .slice(0, quotedLengthMax)
}

export const httpObjection = (
  { headers, status }: HttpHead,
  answer: string,
  quoted: (text: string) => string
): Refusal | ErrorResponse => {
  const summary = `the server answered ${status}`
  const detail = answer.trim() === "" ? undefined : `${summary}: ${quoted(answer)}`
  const pauseMs = Math.min(retryAfterMsMax, retryAfterMs(headers, Date.now()))
  // With Retry-After, a 413 is temporary (RFC 9110, 15.5.14).
  const isTemporary = status === 413 && pauseMs > 0
  const isRefusal = status === 500 ? clickHouseRowError.test(answer) : refusing.has(status) && !isTemporary
  return isRefusal ? new Refusal(summary, detail) : new ErrorResponse(summary, pauseMs, detail, status === 500 && pauseMs === 0)
}
