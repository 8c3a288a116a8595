/**
 * One request through a dispatcher of undici.
 *
 * Invariant: the time limit and the signal end the request at once, also while it waits for a connection, and they close its connection.
 */
import { Readable } from "node:stream"
import type { Dispatcher } from "undici"
import type { HttpHead, HttpRequest } from "./HttpMessages.js"

/** Firewalls in front of some services refuse a request without one. */
const userAgent = "effectmq"

const lostConnectionCodes: ReadonlyArray<unknown> = ["UND_ERR_SOCKET", "ECONNRESET", "EPIPE"]

const targetOf = (url: HttpRequest["url"]): { origin: string; path: string; authorization?: string } => {
  if (typeof url !== "string" && "path" in url) return url
  const { origin, password, pathname, search, username } = typeof url === "string" ? new URL(url) : url
  const target = { origin, path: pathname + search }
  if (username === "" && password === "") return target
  return { ...target, authorization: `Basic ${Buffer.from(decodeURIComponent(`${username}:${password}`)).toString("base64")}` }
}

const optionsOf = (request: HttpRequest): Dispatcher.DispatchOptions & { readonly allowH2: false } => {
  const { body, method = "GET", silenceMsMax = 0 } = request
  const { authorization, origin, path } = targetOf(request.url)
  const headers = new Map([["user-agent", userAgent]])
  if (authorization !== undefined) headers.set("authorization", authorization)
  if (body instanceof URLSearchParams) headers.set("content-type", "application/x-www-form-urlencoded")
  for (const [name, value] of Object.entries(request.headers ?? {}))
    if (value !== undefined) headers.set(name.toLowerCase(), value)
  const bytes = body === undefined || ArrayBuffer.isView(body) ? body : Buffer.from(String(body))
  if (bytes === undefined) headers.delete("content-length")
  else headers.set("content-length", String(bytes.length))
  return {
    origin,
    path,
    method,
    headers: Object.fromEntries(headers),
    body: bytes ?? null,
    allowH2: false,
    headersTimeout: silenceMsMax,
    bodyTimeout: silenceMsMax
  }
}

/** A host with several addresses fails with one error for each, and with no message of its own. */
const firstOf = (error: Error): Error => (error instanceof AggregateError ? (error.errors[0] ?? error) : error)

/** Resolves when the head of the answer has arrived. A later failure destroys the stream. */
export const exchange = (dispatcher: Dispatcher, request: HttpRequest): Promise<HttpHead & { readonly stream: Readable }> =>
  new Promise((resolve, reject) => {
    const { signal, timeoutMs } = request
    signal?.throwIfAborted()
    const options = optionsOf(request)
    let mayRepeat = request.isRepeatable
    let controller: Dispatcher.DispatchController | undefined
    let stream: Readable | undefined
    let failure: Error | undefined
    let isOver = false

    const finish = () => {
      isOver = true
      clearTimeout(timer)
      signal?.removeEventListener("abort", onAbort)
    }
    const fail = (error: Error) => {
      if (isOver) return
      finish()
      failure = error
      controller?.abort(error)
      stream?.destroy(error)
      reject(error)
    }
    const onAbort = () => fail(signal?.reason)
    const onTimeout = () => fail(new Error(`no answer within ${Number(timeoutMs) / 1000} s`))
    const timer = timeoutMs === undefined ? undefined : setTimeout(onTimeout, timeoutMs)
    signal?.addEventListener("abort", onAbort)

    const handler: Dispatcher.DispatchHandler = {
      onRequestStart: (started) => {
        controller = started
        if (failure !== undefined) started.abort(failure)
      },
      onResponseStart: (started, status, headers) => {
        if (status < 200) return
        stream = new Readable({
          read: () => started.resume(),
          destroy: (error, done) => {
            // A stream is also destroyed after its end, and the stack of an error is expensive.
            if (!isOver) fail(error ?? new Error("the answer was not read to its end"))
            done(error)
          }
        })
        // The stream can fail before its reader listens. The reader then finds the error in the stream.
        stream.on("error", () => {})
        const joined = new Map<string, string>()
        for (const [name, value = ""] of Object.entries(headers))
          joined.set(name, Array.isArray(value) ? value.join(", ") : value)
        resolve({ status, headers: joined, stream })
      },
      onResponseData: (started, chunk) => {
        if (stream?.push(chunk) === false) started.pause()
      },
      onResponseEnd: () => {
        finish()
        stream?.push(null)
      },
      onResponseError: (_, error) => {
        controller = undefined
        const isLost = lostConnectionCodes.includes(Object(error).code)
        if (isOver || stream !== undefined || !mayRepeat || !isLost) return fail(firstOf(error))
        mayRepeat = false
        // Undici is still cleaning up the lost connection.
        queueMicrotask(dispatch)
      }
    }
    const dispatch = () => {
      try {
        dispatcher.dispatch(options, handler)
      } catch (error) {
        fail(error instanceof Error ? error : new Error(String(error)))
      }
    }
    dispatch()
  })
