/**
 * The HTTP client for WebHDFS. It cannot be `OutgoingHttp`: a data node answers every upload with an unrequested `100 Continue`, at which
 * undici 8 drops the connection.
 * Effect's client over `node:http` stops listening for errors once an answer has begun, so a reset after that would end the process.
 */
import * as http from "node:http"
import * as https from "node:https"
import * as HttpClient from "effect/http/HttpClient"
import { HttpClientError, TransportError } from "effect/http/HttpClientError"
import * as HttpClientResponse from "effect/http/HttpClientResponse"
import { readBody } from "@effectmq/schemas/limits/HttpAnswers"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"

const answerBytesMax = 1024 ** 3

const responseOf = async (answer: http.IncomingMessage): Promise<Response> => {
  const body = await readBody(answer, answerBytesMax)
  const { location } = answer.headers
  const headers = location === undefined ? {} : { location }
  return new Response(body.length === 0 ? null : body, { status: answer.statusCode ?? 500, headers })
}

const transport = ({ Agent, request }: typeof http | typeof https) =>
  Effect.acquireRelease(
    Effect.sync(() => ({ agent: new Agent({ keepAlive: true, timeout: 4000 }), send: request })),
    ({ agent }) => Effect.sync(() => agent.destroy())
  )

/** Sends bodies of bytes only, and keeps no header of an answer but `location`. */
export const httpClient: Effect.Effect<HttpClient.HttpClient, never, Scope> = Effect.gen(function* () {
  const plain = yield* transport(http)
  const secure = yield* transport(https)
  return HttpClient.make((request, url, signal) => {
    const { agent, send } = url.protocol === "https:" ? secure : plain
    const { body, headers, method } = request
    const exchange = () =>
      new Promise<Response>((resolve, reject) => {
        send(url, { agent, method, headers, signal }, (answer) => resolve(responseOf(answer)))
          .on("error", reject)
          .end(body._tag === "Uint8Array" ? body.body : undefined)
      })
    return Effect.tryPromise({
      try: async () => HttpClientResponse.fromWeb(request, await exchange()),
      catch: (cause) => new HttpClientError({ reason: new TransportError({ request, cause, description: String(cause) }) })
    })
  })
})
