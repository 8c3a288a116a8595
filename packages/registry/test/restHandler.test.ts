/** The registry's API on a real socket. */
import { once } from "node:events"
import { createServer, type IncomingMessage, type RequestListener } from "node:http"
import { type AddressInfo, connect } from "node:net"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Authenticator } from "@effectmq/security/Authenticator"
import { Authorizer } from "@effectmq/security/Authorizer"
import { Bans } from "@effectmq/security/Bans"
import { emptyImage } from "@effectmq/metadata/core/image/Image"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Logger from "effect/Logger"
import { expect, it, onTestFinished } from "vitest"
// The first request would load this module, which is slow from sources.
import "../src/rest/restApp.js"
import { restHandler } from "../src/rest/restHandler.js"

it("ends a request whose client disconnects before its body is read", async () => {
  const isSynced = Latch.makeUnsafe()
  let isSyncing = false
  const sync = Effect.suspend(() => {
    isSyncing = true
    return isSynced.await
  })
  const image = { ...emptyImage, tenantsById: emptyImage.tenantsById.set("default", {} as never) }
  // No response is written to a closed connection, so only the log shows that the request has ended.
  const statuses: Array<unknown> = []
  const logger = Logger.map(Logger.formatStructured, ({ annotations }) => void statuses.push(annotations["status"]))
  const handler = restHandler({} as never, 0).pipe(
    Effect.provideService(Metadata, { image: () => image, sync } as never),
    Effect.provideService(Authenticator, {} as never),
    Effect.provideService(Authorizer, {} as never),
    Effect.provideService(Bans, {} as never),
    Effect.provide(Logger.layer([logger]))
  )
  // The request does not get as far as the other services.
  const server = createServer(Effect.runSync(handler as Effect.Effect<RequestListener>)).listen(0, "127.0.0.1")
  onTestFinished(() => void server.close())
  await once(server, "listening")
  const client = connect((server.address() as AddressInfo).port, "127.0.0.1")
  onTestFinished(() => void client.destroy())
  client.write("PUT /config HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\n{}")
  const [request] = (await once(server, "request")) as [IncomingMessage]
  await expect.poll(() => isSyncing).toBe(true)
  client.destroy()
  await new Promise((resolve) => request.once("close", resolve))
  isSynced.openUnsafe()
  await expect.poll(() => statuses).toEqual([413])
})
