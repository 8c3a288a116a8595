/**
 * Sends one HTTP request. A command does not use `fetch`, because loading and compiling its parser would take a third of the command's time.
 */
import * as http from "node:http"

export interface HttpRequest {
  readonly method: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string | undefined
  readonly signal: AbortSignal
}

const redirectStatuses = [301, 302, 303, 307, 308]
const redirectsMax = 20

const sendOnce = async (url: URL, { body, headers, method, signal }: HttpRequest): Promise<http.IncomingMessage> => {
  const { request } = url.protocol === "https:" ? await import("node:https") : http
  const length = body === undefined ? {} : { "content-length": Buffer.byteLength(body) }
  return new Promise((resolve, reject) => {
    request(url, { method, headers: { ...headers, ...length }, signal }, resolve)
      .on("error", reject)
      .end(body)
  })
}

/** Follows the redirects of a proxy. As with `fetch`, another origin does not get the credentials. */
export const sendRequest = async (url: URL, request: HttpRequest, redirects = 0): Promise<http.IncomingMessage> => {
  const answer = await sendOnce(url, request)
  const { headers, statusCode = 0 } = answer
  if (headers.location === undefined || !redirectStatuses.includes(statusCode)) return answer
  answer.destroy()
  if (redirects === redirectsMax) throw new Error("too many redirects")
  const next = new URL(headers.location, url)
  const { authorization: _, ...anonymous } = request.headers
  const changes = {
    ...(next.origin === url.origin ? {} : { headers: anonymous }),
    ...(statusCode === 303 ? { method: "GET", body: undefined } : {})
  }
  return sendRequest(next, { ...request, ...changes }, redirects + 1)
}
