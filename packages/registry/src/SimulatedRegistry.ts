/**
 * Serves the registry's API on a simulated node. A simulation has neither sockets nor threads, so the API listens on the node's `Network`,
 * and schemas are inspected on the calling thread.
 */
import { createServer, type Server } from "node:http"
import { Duplex } from "node:stream"
import type { Gate } from "@effectmq/admin/callers/AdminGuard"
import { ServerSettings } from "@effectmq/admin/ServerSettings"
import { SignIns } from "@effectmq/admin/callers/SignIns"
import { WrongGuesses } from "@effectmq/admin/callers/WrongGuesses"
import type { Controller } from "@effectmq/metadata/Controller"
import type { Metadata } from "@effectmq/metadata/Metadata"
import type { Connection, ConnectionHandler } from "@effectmq/network/connections/Connection"
import type { ListenError } from "@effectmq/network/listeners/ListenError"
import { Network } from "@effectmq/network/Network"
import type { Audit } from "@effectmq/security/Audit"
import type { Authenticator } from "@effectmq/security/Authenticator"
import type { Authorizer } from "@effectmq/security/Authorizer"
import type { Bans } from "@effectmq/security/Bans"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { answerTo } from "./inspection/inspect.js"
import { Inspector } from "./inspection/inThread.js"
import { restHandler } from "./rest/restHandler.js"

type Needs = Network | ServerSettings | Metadata | Controller | Authenticator | Authorizer | Bans | Audit

/** Hands a connection to Node's HTTP server, which accepts any stream. */
const serve = (server: Server, connection: Connection): ConnectionHandler => {
  const stream = new Duplex({
    read: () => {},
    write: (chunk: Buffer, _encoding, done) => {
      connection.write(chunk)
      done()
    },
    final: (done) => {
      connection.close("closed-by-broker")
      done()
    },
    destroy: (_error, done) => {
      connection.close("closed-by-broker")
      done(null)
    }
  })
  connection.established()
  server.emit("connection", Object.assign(stream, { remoteAddress: connection.remoteAddress }))
  const end = () => void stream.destroy()
  return { onData: (chunk) => void stream.push(chunk), onDrain: () => {}, onClose: end, onShutdown: end }
}

export const simulatedGate: Effect.Effect<Gate, never, ServerSettings> = Effect.map(ServerSettings, ({ atStart, live }) => ({
  token: atStart.settings["admin.token"],
  signIn: live.map((now) => ({
    plainHttp: now["admin.signIn.plainHttp"],
    sessionMinutes: now["admin.signIn.sessionMinutes"]
  })),
  signIns: new SignIns(),
  guesses: new WrongGuesses(),
  // A simulated machine has no other accounts to keep out.
  hasNoLogins: () => true
}))

export const withInlineInspector = Effect.provideService(Inspector, {
  inspect: (name, given) => Effect.sync(() => answerTo(name, given))
})

/** `load` runs an `import()` while the simulation stands still. */
export const layer = (load: <A>(module: () => Promise<A>) => Promise<A>): Layer.Layer<never, ListenError, Needs> =>
  Layer.effectDiscard(
    Effect.gen(function* () {
      const { settings } = (yield* ServerSettings).atStart
      if (!settings["registry.http.enabled"] || !settings["node.roles"].includes("broker")) return
      const handler = yield* withInlineInspector(restHandler(yield* simulatedGate, settings["auth.cacheSeconds"], load))
      const server = createServer(handler)
      const at = { kind: "tcp", host: settings["registry.http.host"], port: settings["registry.http.port"] } as const
      yield* (yield* Network).listen(at, (connection) => serve(server, connection))
    })
  )
