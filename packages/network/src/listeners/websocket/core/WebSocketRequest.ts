/**
 * The HTTP request that asks for a WebSocket, and its answer [RFC 6455, 4.2].
 */
import { createHash } from "node:crypto"
import type { IncomingHttpHeaders } from "node:http"
import { defaultWebSocketOptions, type WebSocketOptions } from "../WebSocketOptions.js"

export interface WebSocketRequest {
  readonly method?: string | undefined
  readonly url?: string | undefined
  readonly headers: IncomingHttpHeaders
}

export type WebSocketVerdict =
  /** The whole answer. */
  | { readonly kind: "accepted"; readonly answer: string }
  | { readonly kind: "refused"; readonly status: number; readonly headers: ReadonlyArray<string>; readonly detail: string }

const keyPattern = /^[+/0-9A-Za-z]{22}==$/
const versions = ["13", "8"]
const keySuffix = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"

const withoutSlash = (path: string): string => path.replace(/\/+$/, "")

const pathOf = (url: string): string => {
  const query = url.indexOf("?")
  return query < 0 ? url : url.slice(0, query)
}

/** `ws://host:port` is meant for the one path there is, unless somebody chose that. */
const isPath = (path: string, { path: served }: WebSocketOptions): boolean =>
  withoutSlash(path) === withoutSlash(served) || (served === defaultWebSocketOptions.path && withoutSlash(path) === "")

export const judgeWebSocketRequest = (request: WebSocketRequest, options: WebSocketOptions): WebSocketVerdict => {
  const { headers, method } = request
  const refuse = (status: number, detail: string, more: ReadonlyArray<string> = []): WebSocketVerdict => ({
    kind: "refused",
    status,
    headers: more,
    detail
  })
  const path = pathOf(request.url ?? "")
  if (!isPath(path, options)) return refuse(404, `path ${path.slice(0, 100)}`)
  const offered = (headers["sec-websocket-protocol"] ?? "")
    .split(",")
    .map((protocol) => protocol.trim())
    .filter((protocol) => protocol !== "")
  // [MQTT-6.0.0-4]: the answer names one of those the client offered.
  const protocol = options.protocols.find((known) => offered.includes(known))
  // [MQTT-6.0.0-3]
  if (protocol === undefined && (offered.length > 0 || options.protocolRequired)) {
    return refuse(400, `sub-protocols ${offered.join(" ").slice(0, 100)}`)
  }
  const key = headers["sec-websocket-key"] ?? ""
  if (method !== "GET") return refuse(405, `method ${method ?? ""}`)
  if (headers.upgrade?.toLowerCase() !== "websocket") return refuse(400, "an upgrade to something else")
  if (!keyPattern.test(key)) return refuse(400, "no valid Sec-WebSocket-Key")
  if (!versions.includes(headers["sec-websocket-version"] ?? "")) {
    return refuse(400, "unsupported WebSocket version", [`Sec-WebSocket-Version: ${versions.join(", ")}`])
  }
  const accept = createHash("sha1").update(`${key}${keySuffix}`).digest("base64")
  const lines = [
    "HTTP/1.1 101 Switching Protocols",
    "Upgrade: websocket",
    "Connection: Upgrade",
    `Sec-WebSocket-Accept: ${accept}`
  ]
  if (protocol !== undefined) lines.push(`Sec-WebSocket-Protocol: ${protocol}`)
  return { kind: "accepted", answer: `${lines.join("\r\n")}\r\n\r\n` }
}
