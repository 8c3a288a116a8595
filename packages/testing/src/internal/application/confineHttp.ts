/**
 * Makes Node's HTTP server and its `fetch` repeatable in a simulation. Their connections are simulated like any other.
 *
 * `fetch` itself is not replaced, so a fake of the test keeps working. Only the dispatcher below it is, whose connection pool and timers all
 * processes would share. A dispatcher that the test has installed, such as undici's `MockAgent`, is left alone.
 */
import http from "node:http"
import { Readable } from "node:stream"
import { runInThisContext } from "node:vm"
import type { Patches } from "./Patches.js"

export const usesSockets = "opened a socket that is not a plain TCP connection. TLS and WebSocket are not simulated"

/** The parts of undici's dispatcher interface that `fetch` uses. */
interface DispatchOptions {
  readonly origin: string | URL
  readonly path: string
  readonly method: string
  readonly headers?: http.OutgoingHttpHeaders
  readonly body?: string | Uint8Array | AsyncIterable<Uint8Array> | null
}

interface DispatchHandler {
  onConnect(abort: (reason?: Error) => void): void
  onHeaders(status: number, rawHeaders: Array<Buffer>, resume: () => void, statusText: string): boolean
  onData(chunk: Buffer): boolean
  onComplete(trailers: Array<Buffer>): void
  onError(error: Error): void
}

/** As in undici, for the headers and between two parts of the body. */
const silenceMsMax = 300_000

const dispatch = ({ body, headers, method, origin, path }: DispatchOptions, handler: DispatchHandler): boolean => {
  const request = http.request(new URL(origin), { path, method, headers, timeout: silenceMsMax })
  let isOver = false
  const fail = (error: Error = new Error("the request was aborted")) => {
    if (isOver) return
    isOver = true
    request.destroy()
    handler.onError(error)
  }
  request.on("error", fail)
  request.on("timeout", () => fail(Object.assign(new Error("the server did not respond"), { code: "UND_ERR_HEADERS_TIMEOUT" })))
  request.on("response", (response) => {
    const rawHeaders = response.rawHeaders.map((text) => Buffer.from(text, "latin1"))
    response.on("error", fail)
    response.on("data", (chunk) => handler.onData(chunk) === false && response.pause())
    response.on("end", () => {
      if (isOver) return
      isOver = true
      handler.onComplete([])
    })
    handler.onHeaders(response.statusCode ?? 0, rawHeaders, () => void response.resume(), response.statusMessage ?? "")
  })
  handler.onConnect(fail)
  if (body === null || body === undefined) request.end()
  else
    Readable.from(ArrayBuffer.isView(body) ? [body] : body)
      .on("error", fail)
      .pipe(request)
  return true
}

const globalDispatcher = (): object | undefined => {
  // Jest runs a test in a context with another global object.
  const host = runInThisContext("globalThis")
  // Node creates the dispatcher when one of the classes of fetch is first used.
  void host.Response
  return host[Symbol.for("undici.globalDispatcher.1")]
}

export const confineHttp = (patches: Patches): void => {
  const dispatcher = globalDispatcher()
  if (dispatcher?.constructor.name === "Agent") {
    patches.replace(dispatcher, "dispatch", (one, values) => {
      const [options, handler] = values as [DispatchOptions, DispatchHandler]
      if (new URL(options.origin).protocol !== "http:") throw patches.refuse(one, usesSockets)
      return dispatch(options, handler)
    })
  }
  // Node takes the header Date from the real clock, and caches it with a timer whose delay depends on that clock.
  patches.replace(http.ServerResponse.prototype, "_storeHeader", (_one, _values, { original, self }) => {
    const response = self as http.ServerResponse & { _header: string }
    const { sendDate } = response
    response.sendDate = false
    original()
    response.sendDate = sendDate
    if (sendDate && !/\r\ndate:/i.test(response._header))
      response._header = `${response._header.slice(0, -2)}Date: ${new Date().toUTCString()}\r\n\r\n`
  })
}
