/**
 * Makes Node's HTTP server, its `fetch` and `OutgoingHttp.shared` repeatable in a simulation. Their connections are simulated like any other.
 *
 * `fetch` itself is not replaced, so a fake of the test keeps working. Only the dispatcher below it is, whose connection pool and timers all
 * processes would share. A dispatcher that the test has installed, such as undici's `MockAgent`, is left alone.
 */
import http from "node:http"
import { Readable } from "node:stream"
import { runInThisContext } from "node:vm"
import { unsupportedNode } from "./checkNodeInternals.js"
import type { Patches } from "./Patches.js"

export const usesSockets = "opened a socket that is not a plain TCP connection. TLS and WebSocket are not simulated"

/** The parts of undici's dispatcher interface that these clients use. */
interface DispatchOptions {
  readonly origin: string | URL
  readonly path: string
  readonly method: string
  readonly headers?: http.OutgoingHttpHeaders
  readonly body?: string | Uint8Array | AsyncIterable<Uint8Array> | null
}

interface Controller {
  aborted: boolean
  rawHeaders: Array<Buffer>
  abort(reason?: Error): void
  pause(): void
  resume(): void
}

interface DispatchHandler {
  onRequestStart(controller: Controller, context: object): void
  onResponseStart(controller: Controller, status: number, headers: http.IncomingHttpHeaders, statusText: string): void
  onResponseData(controller: Controller, chunk: Buffer): void
  onResponseEnd(controller: Controller, trailers: object): void
  onResponseError(controller: Controller, error: Error): void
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
    handler.onResponseError(controller, error)
  }
  let incoming: http.IncomingMessage | undefined
  const controller: Controller = {
    aborted: false,
    rawHeaders: [],
    abort: (reason) => {
      controller.aborted = true
      fail(reason)
    },
    pause: () => void incoming?.pause(),
    resume: () => void incoming?.resume()
  }
  request.on("error", fail)
  request.on("timeout", () => fail(Object.assign(new Error("the server did not respond"), { code: "UND_ERR_HEADERS_TIMEOUT" })))
  request.on("response", (response) => {
    incoming = response
    controller.rawHeaders = response.rawHeaders.map((text) => Buffer.from(text, "latin1"))
    response.on("error", fail)
    response.on("data", (chunk) => handler.onResponseData(controller, chunk))
    response.on("end", () => {
      if (isOver) return
      isOver = true
      handler.onResponseEnd(controller, response.trailers)
    })
    handler.onResponseStart(controller, response.statusCode ?? 0, response.headers, response.statusMessage ?? "")
  })
  handler.onRequestStart(controller, {})
  if (body === null || body === undefined) request.end()
  else
    Readable.from(ArrayBuffer.isView(body) ? [body] : body)
      .on("error", fail)
      .pipe(request)
  return true
}

/** Undici keeps a dispatcher for each version of its interface. */
const globalDispatchers = (): ReadonlySet<object> => {
  // Jest runs a test in a context with another global object.
  const host = runInThisContext("globalThis")
  // Node creates the dispatcher when one of the classes of fetch is first used.
  void host.Response
  const keys = Object.getOwnPropertySymbols(host).filter((key) => key.description?.startsWith("undici.globalDispatcher."))
  return new Set(keys.flatMap((key) => host[key] ?? []))
}

/** `writeHead` takes an object, a list of pairs, or a flat list of names and values. */
const withDate = (headers: object): object => {
  const isFlat = Array.isArray(headers) && !Array.isArray(headers[0])
  const entries = Array.isArray(headers) ? headers : Object.entries(headers)
  const names = isFlat ? entries.filter((_, at) => at % 2 === 0) : entries.map(([name]) => name)
  if (names.some((name) => /^date$/i.test(name))) return headers
  const date = new Date().toUTCString()
  if (!Array.isArray(headers)) return { ...headers, Date: date }
  return isFlat ? [...headers, "Date", date] : [...headers, ["Date", date]]
}

export const confineHttp = (patches: Patches, violation: (text: string) => void): void => {
  const dispatchers = globalDispatchers()
  // A test environment may have replaced the classes of fetch, so that Node's own were never loaded.
  if (dispatchers.size === 0 && String(globalThis.Response).includes("webidl")) violation(unsupportedNode("fetch"))
  for (const dispatcher of dispatchers) {
    if (dispatcher.constructor.name !== "Agent") continue
    patches.replace(dispatcher, "dispatch", (one, values) => {
      const [options, handler] = values as [DispatchOptions, DispatchHandler]
      if (new URL(options.origin).protocol !== "http:") throw patches.refuse(one, usesSockets)
      return "onResponseStart" in handler ? dispatch(options, handler) : violation(unsupportedNode("fetch"))
    })
  }
  // Node takes the header Date from the real clock, and caches it with a timer whose delay depends on that clock.
  const { writeHead } = http.ServerResponse.prototype
  patches.replace(http.ServerResponse.prototype, "writeHead", (_one, [status, second, third], { original, self }) => {
    const response = self as http.ServerResponse
    if (!response.sendDate || response.hasHeader("date")) return original()
    const rest = typeof second === "string" ? [second, withDate(third ?? {})] : [withDate(third ?? second ?? {})]
    return Reflect.apply(writeHead, response, [status, ...rest])
  })
}
