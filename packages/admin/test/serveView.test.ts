/** A view that reads much from the admin API does not hold up the event loop. */
import { once } from "node:events"
import { createServer, type RequestListener } from "node:http"
import type { AddressInfo } from "node:net"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Authenticator } from "@effectmq/security/Authenticator"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { expect, it, onTestFinished } from "vitest"
import { errorResponse, ok } from "../src/http/AdminRequest.js"
import { AdminServer } from "../src/AdminServer.js"
import type { AdminView } from "../src/protocols/AdminView.js"
import { serveView } from "../src/views/serveView.js"

it("lets the event loop turn between the reads of one request", async () => {
  const server = createServer().listen(0, "127.0.0.1")
  onTestFinished(() => void server.close())
  await once(server, "listening")
  let turns = 0
  const guarded = Effect.sync(() => {
    setImmediate(() => turns++)
    return ok({ turns })
  })
  const listen = (_listener: unknown, _title: string, handler: RequestListener) =>
    Effect.sync(() => server.on("request", handler))
  const view: AdminView = {
    title: "a view",
    defaultLogin: "guest:guest",
    listeners: [{ name: "view", host: "127.0.0.1", port: 0, isTls: false, isRequired: true }],
    load: async () => ({
      answer: (call) => Effect.map(Effect.replicateEffect(call("GET", "/status"), 3), ok),
      refusal: errorResponse
    })
  }
  const served = serveView(view).pipe(
    Effect.provideService(AdminServer, { gate: {}, guarded, listen } as never),
    Effect.provideService(Metadata, {} as never),
    Effect.provide(Layer.mock(Authenticator, { open: () => true })),
    Effect.scoped
  )
  await Effect.runPromise(served)
  const response = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`)
  expect(await response.json()).toEqual([{ turns: 0 }, { turns: 1 }, { turns: 2 }])
})
