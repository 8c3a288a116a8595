/**
 * Sends one HTTP request. A command does not use `OutgoingHttp`, because loading undici takes about 60 ms of processor time, before its
 * parser is compiled. `node:http` takes 5 ms.
 */
import { readFileSync } from "node:fs"
import * as http from "node:http"
import process from "node:process"

export interface HttpRequest {
  readonly method: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string | undefined
  readonly signal: AbortSignal
}

const redirectStatuses = [301, 302, 303, 307, 308]
const redirectsMax = 20
const connectMsMax = 10_000
/** This also ends a stalled download, which has no deadline as a whole. */
const silenceMsMax = 300_000

/** A pinned certificate is the only one that is trusted, and it need not name the host. */
const pinnedTrust = async () => {
  const file = process.env["EFFECTMQ_ADMIN_PINNED_CERT_FILE"]
  if (!file) return undefined
  const { X509Certificate } = await import("node:crypto")
  const pinned = new X509Certificate(readFileSync(file))
  return {
    ca: pinned.toString(),
    allowPartialTrustChain: true,
    checkServerIdentity: (_: string, shown: { readonly raw: Buffer }) =>
      pinned.raw.equals(shown.raw) ? undefined : new Error(`its certificate is not the one in ${file}`)
  }
}

const sendOnce = async (url: URL, { body, headers, method, signal }: HttpRequest): Promise<http.IncomingMessage> => {
  const { request } = url.protocol === "https:" ? await import("node:https") : http
  const trust = url.protocol === "https:" ? await pinnedTrust() : undefined
  // With a text as its body, Node would encode the headers as UTF-8 too.
  const bytes = body === undefined ? undefined : Buffer.from(body)
  const allHeaders = { accept: "*/*", "user-agent": "node", ...headers, ...(bytes && { "content-length": bytes.length }) }
  return new Promise((resolve, reject) => {
    const sent = request(url, { method, headers: allHeaders, signal, timeout: connectMsMax, ...trust }, resolve).on(
      "error",
      reject
    )
    // This limit replaces the first one once the socket is connected.
    sent.setTimeout(silenceMsMax, () => {
      const reason = sent.socket?.connecting
        ? `no connection within ${connectMsMax / 1000} s`
        : `silent for ${silenceMsMax / 1000} s`
      sent.destroy(new Error(reason))
    })
    sent.end(bytes)
  })
}

/** Follows the redirects of a proxy. Another origin does not get the credentials. */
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
