/**
 * HTTP requests to the schema registry and the OAuth server of another cluster. Redirects are not followed, because the requests carry secrets.
 */
import { OutgoingHttp } from "@effectmq/runtime/http/OutgoingHttp"
import { retryAfterMs } from "@effectmq/schemas/limits/HttpAnswers"

const answerMsMax = 15_000
const answerBytesMax = 16 * 1024 * 1024

/** The server asks for fewer requests. `pauseMs` is 0 if it names no pause. */
export class Overloaded extends Error {
  constructor(
    message: string,
    readonly pauseMs: number
  ) {
    super(message)
  }
}

export const basicLogin = (username: string, password: string): string =>
  `Basic ${Buffer.from(`${username}:${password}`).toString("base64")}`

/** With `form`, the request is a POST. The result is undefined for status 404. No error quotes the answer. */
export const requestJson = async (url: string, authorization: string | undefined, form?: URLSearchParams): Promise<unknown> => {
  if (/[^ -~]/.test(authorization ?? "")) throw new Error(`the token for ${url} has characters that HTTP does not allow`)
  const response = await OutgoingHttp.shared.send({
    url,
    ...(form !== undefined && { method: "POST", body: form }),
    headers: { accept: "application/json", "accept-encoding": "gzip", authorization },
    timeoutMs: answerMsMax,
    answerBytesMax,
    isRepeatable: true
  })
  if (response.status === 404) return undefined
  if (response.status !== 200) {
    const [message, pauseMs] = [`${url} answered with status ${response.status}`, retryAfterMs(response.headers, Date.now())]
    throw response.status === 429 || pauseMs > 0 ? new Overloaded(message, pauseMs) : new Error(message)
  }
  try {
    return JSON.parse(response.body.toString())
  } catch {
    throw new Error(`${url} did not answer with JSON`)
  }
}
