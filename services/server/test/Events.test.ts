/**
 * What other paths answer, told again whenever it has changed.
 */
import { describe, expect, it } from "@effect/vitest"
import type { WatchEvent } from "@effectmq/schemas/admin/Events"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Scope from "effect/Scope"
import * as Layer from "effect/Layer"
import { vi } from "vitest"
import { AdminServer } from "@effectmq/admin/AdminServer"
import * as Watches from "@effectmq/admin/watches/Watches"
import { api, layer } from "./adminHarness.js"

/** The events of a stream, one by one; undefined once it has ended. */
const watching = (port: number, paths: ReadonlyArray<string>, headers: Record<string, string> = {}) =>
  Effect.promise(async () => {
    const query = new URLSearchParams(paths.map((path): [string, string] => ["watch", path]))
    const response = await fetch(`http://127.0.0.1:${port}/api/v1/events?${query}`, { headers })
    const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader()
    const events: Array<WatchEvent> = []
    let text = ""
    const next = async (): Promise<WatchEvent | undefined> => {
      while (events.length === 0) {
        const read = await reader?.read()
        if (read === undefined || read.done) return undefined
        const parts = `${text}${read.value}`.split("\n\n")
        text = parts.pop() ?? ""
        // A client of server-sent events ignores every line that does not begin with the name of a field.
        const lines = parts.flatMap((part) => part.split("\n"))
        events.push(...lines.flatMap((line) => (line.startsWith("data: ") ? [JSON.parse(line.slice(6))] : [])))
      }
      return events.shift()
    }
    return { status: response.status, type: response.headers.get("content-type"), next, close: () => reader?.cancel() }
  })

describe("/events", () => {
  it.live("tells what is there, then what has changed", () =>
    Effect.gen(function* () {
      const { port } = yield* AdminServer
      const stream = yield* watching(port, ["/users?contains=al", "/nothing", "/backup"])
      expect([stream.status, stream.type]).toEqual([200, "text/event-stream"])
      const byPath = new Map<string | undefined, WatchEvent | undefined>()
      while (byPath.size < 3) {
        const event = yield* Effect.promise(stream.next)
        byPath.set(event?.watch, event)
      }
      expect(byPath.get("/users?contains=al")).toMatchObject({ status: 200, body: [] })
      expect(byPath.get("/nothing")).toMatchObject({ status: 404, body: { error: "NotFound" } })
      expect(byPath.get("/backup")).toMatchObject({ status: 400, body: { error: "NotWatched" } })
      yield* api("/users/alma", { method: "PUT", body: { password: "secret" } })
      expect(yield* Effect.promise(stream.next)).toMatchObject({ watch: "/users?contains=al", body: [{ name: "alma" }] })
      yield* Effect.promise(async () => stream.close())
    }).pipe(Effect.provide(layer()), Effect.scoped)
  )

  it.live("sends a long list as one line", () =>
    Effect.gen(function* () {
      const { port } = yield* AdminServer
      const names = Array.from({ length: 3000 }, (_, at) => `device-${at}`).sort()
      for (let at = 0; at < names.length; at += 1000)
        yield* api("/devices", { method: "POST", body: { names: names.slice(at, at + 1000) } })
      const stream = yield* watching(port, ["/users"])
      const event = yield* Effect.promise(stream.next)
      expect(event?.body).toMatchObject(names.map((name) => ({ name })))
      yield* Effect.promise(async () => stream.close())
    }).pipe(Effect.provide(layer()), Effect.scoped)
  )

  it.live("does not use Node's Request, whose first use stalls the node", () =>
    Effect.gen(function* () {
      const { port } = yield* AdminServer
      const constructed = vi.fn((target: typeof Request, given: Array<unknown>): object => Reflect.construct(target, given))
      vi.stubGlobal("Request", new Proxy(Request, { construct: constructed }))
      yield* Effect.addFinalizer(() => Effect.sync(() => vi.unstubAllGlobals()))
      const stream = yield* watching(port, ["/alarms"])
      expect(yield* Effect.promise(stream.next)).toMatchObject({ status: 200 })
      expect(constructed).not.toHaveBeenCalled()
      yield* Effect.promise(async () => stream.close())
    }).pipe(Effect.provide(layer()), Effect.scoped)
  )

  it.live("keeps no watches for a stream that is never read", () =>
    Effect.gen(function* () {
      const { port } = yield* AdminServer
      for (let round = 0; round < 35; round++) {
        const query = Array.from({ length: 30 }, (_, at) => `watch=/backup?${round}-${at}`).join("&")
        const answer = yield* Effect.promise(() => fetch(`http://127.0.0.1:${port}/api/v1/events?${query}`, { method: "HEAD" }))
        expect(answer.status).toBe(200)
      }
    }).pipe(Effect.provide(layer()))
  )

  it.live("ends with the sign-in, and with the node", () =>
    Effect.gen(function* () {
      const scope = yield* Scope.make()
      const context = yield* Layer.buildWithScope(layer({ "admin.token": "right" }), scope)
      const { port } = yield* Effect.provide(AdminServer, context)
      const body = { token: "right" }
      const signedIn = yield* Effect.provide(api("/sign-in", { method: "POST", body }), context)
      const headers = { authorization: `Bearer ${signedIn.body.token}` }
      const own = yield* watching(port, ["/status"], headers)
      const other = yield* watching(port, ["/alarms"], { authorization: "Bearer right" })
      expect(yield* Effect.promise(own.next)).toMatchObject({ watch: "/status" })
      expect(yield* Effect.promise(other.next)).toMatchObject({ watch: "/alarms" })
      yield* Effect.provide(api("/sign-in", { method: "DELETE", headers }), context)
      // The figures of the status change with every look.
      const rest = Effect.promise(async () => {
        while ((await own.next()) !== undefined);
      })
      yield* rest
      yield* Effect.all([Scope.close(scope, Exit.void), Effect.promise(other.next)], { concurrency: "unbounded" })
    })
  )
})

describe("watches", () => {
  it.live("look once for all who watch the same, and no more once nobody does", () =>
    Effect.gen(function* () {
      let looks = 0
      const watches = yield* Watches.make(() => Effect.sync(() => ({ status: 200, text: String(++looks) })))
      const seen: Array<string> = []
      const watch = (name: string) => watches.watch("/x", "viewer", ({ text }) => seen.push(`${name}${text}`))
      const first = watch("a")
      yield* Effect.yieldNow.pipe(Effect.repeat({ until: () => seen.length > 0 }))
      const second = watch("b")
      expect(seen).toEqual(["a1", "b1"])
      first?.()
      second?.()
      expect(looks).toBe(1)
    }).pipe(Effect.scoped)
  )
})
