/**
 * A Layer in `Server.Replaced` is used by the whole server, or is reported when the server starts.
 */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as ServerSettings from "@effectmq/admin/ServerSettings"
import * as Interceptor from "@effectmq/messaging/Interceptor"
import { resolve } from "@effectmq/schemas/config/Settings"
import { Authenticator } from "@effectmq/security/Authenticator"
import { Authorizer } from "@effectmq/security/Authorizer"
import { Bans } from "@effectmq/security/Bans"
import { FlappingDetector } from "@effectmq/security/FlappingDetector"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as HashMap from "effect/HashMap"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Option from "effect/Option"
import { expect, it, onTestFinished } from "vitest"
import { replaceableKeys } from "../src/internal/checkedReplacements.js"
import * as Server from "../src/Server.js"

type Services = ReadonlyMap<string, unknown>

/** Runs the server until `use` has returned. `reported` has the services that its warnings name. */
const run = async (replaced: Server.Replaced, use: (services: Services) => void = () => {}) => {
  const data = mkdtempSync(join(tmpdir(), "effectmq-replaced-"))
  onTestFinished(() => rmSync(data, { recursive: true, force: true }))
  const ports = ["mqtt.tcp", "mqtt.ws", "kafka.tcp", "amqp.tcp", "amqp.http", "admin.http", "registry.http"]
  const flags = [`data.dir=${data}`, "mqtt.flapping.enabled=true", ...ports.map((name) => `${name}.port=0`)]
  const reported: Array<unknown> = []
  const logger = Logger.make(({ annotations }) => reported.push(...Option.toArray(HashMap.get(annotations, "service"))))
  const exit = await resolve({ flags }).pipe(
    Effect.flatMap((settings) => Layer.build(Server.layer(ServerSettings.make(settings), replaced))),
    Effect.map(({ unsafeMap }) => use(unsafeMap)),
    Effect.scoped,
    Effect.provide(Logger.replace(Logger.defaultLogger, logger)),
    Effect.runPromiseExit
  )
  return { exit, reported }
}

const providing = (make: (own: Services) => Iterable<readonly [string, unknown]>): Server.Replaced =>
  Layer.effectContext(
    Effect.contextWith(({ unsafeMap }: Context.Context<never>) => Context.unsafeMake<never>(new Map(make(unsafeMap))))
  )

/** Effect looks every service up in a `Map`. Returns the results of those lookups, by key, until the test ends. */
const watchLookups = () => {
  const { get } = Map.prototype
  const foundByKey: Record<string, Array<unknown>> = {}
  Map.prototype.get = function (key) {
    const found = get.call(this, key)
    if (typeof key === "string" && key.startsWith("@effectmq/")) (foundByKey[key] ??= []).push(found)
    return found
  }
  const stop = () => void (Map.prototype.get = get)
  onTestFinished(stop)
  return { foundByKey, stop }
}

it("the replaceable services are not used before they are replaced, and are not reported", async () => {
  const { foundByKey, stop } = watchLookups()
  let usedEarlier: Array<string> = []
  const wrappers = providing((own) => {
    usedEarlier = replaceableKeys.filter((key) => foundByKey[key]?.splice(0).length > 0)
    const services = [...own].filter(([key]) => replaceableKeys.includes(key))
    return services.map(([key, service]) => [key, new Proxy(service as object, {})])
  })
  const interceptor = Interceptor.layer({ name: "own", intercept: () => undefined })
  const first = await run(Layer.merge(wrappers, interceptor))
  stop()
  expect(first).toMatchObject({ exit: { _tag: "Success" }, reported: [] })
  // The server's own authenticator and authorizer each wrap another, and its own flapping detector has its own bans.
  expect(usedEarlier).toEqual([Authenticator.key, Authorizer.key, Bans.key])
})

it("a client that flaps is banned in the replaced bans", async () => {
  const banned: Array<string> = []
  const bans = Layer.succeed(Bans, { banned: () => undefined, banHere: ({ clientId }) => void banned.push(clientId) })
  await run(bans, (services) => {
    const detector = services.get(FlappingDetector.key) as FlappingDetector["Type"]
    for (let count = 0; count < 1000 && banned.length === 0; count++) detector.connected("default", "lamp", Date.now())
  })
  expect(banned).toEqual(["lamp"])
})
