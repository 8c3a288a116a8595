/**
 * Requests and responses of other nodes, watches and views, without Node's `Request` and `Response`: their first use loads an HTTP client, which stalls the node.
 */
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as HttpServerResponse from "effect/http/HttpServerResponse"

interface ClientParts {
  readonly headers: Readonly<Record<string, string>>
  /** For a request that passes the guard, which looks at the socket for TLS. */
  readonly socket?: object
}

/** The headers without which a change would replace more than its caller wants. It is undefined if the request has none. */
export const conditionsOf = ({ headers }: HttpServerRequest.HttpServerRequest): Readonly<Record<string, string>> | undefined => {
  const given = ["if-match", "if-none-match", "prefer"].flatMap((name) => (name in headers ? [[name, headers[name]]] : []))
  return given.length === 0 ? undefined : Object.fromEntries(given)
}

/** Its body can be read as text or JSON. */
export const requestOf = (
  method: string,
  url: string,
  body: string | undefined,
  client?: ClientParts
): HttpServerRequest.HttpServerRequest => {
  const hasBody = method !== "GET" && method !== "HEAD"
  const source = {
    method,
    url: new URL(`http://localhost${url}`).href,
    headers: new Map(Object.entries(client?.headers ?? (hasBody ? { "content-type": "application/json" } : {}))),
    arrayBuffer: async () => new TextEncoder().encode(hasBody ? body : "").buffer,
    get body() {
      return new Blob([hasBody ? (body ?? "") : ""]).stream()
    },
    socket: client?.socket
  }
  return HttpServerRequest.fromWeb(source as unknown as Request)
}

export const bodyOf = async (response: HttpServerResponse.HttpServerResponse): Promise<string | Uint8Array> => {
  const { body } = response
  if (body._tag === "Empty") return ""
  return body._tag === "Uint8Array" ? body.body : HttpServerResponse.toWeb(response).text()
}
