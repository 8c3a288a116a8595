/** What a change brings with it happens whoever is still listening, and two who make the same do not overwrite each other. */
import { connect } from "node:net"
import { Messaging } from "@effectmq/messaging/Messaging"
import { Message } from "@effectmq/messaging/messages/Message"
import { Metadata } from "@effectmq/metadata/Metadata"
import { userOf } from "@effectmq/metadata/core/image/Image"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { AdminServer } from "@effectmq/admin/AdminServer"
import { api, auditEvents, layer } from "./adminHarness.js"

/** Sends a request and hangs up before it can be answered. */
const abandon = (head: string, body = "") =>
  Effect.flatMap(AdminServer, ({ port }) =>
    Effect.callback<void>((resume) => {
      const socket = connect(port, "127.0.0.1", () => {
        socket.write(`${head} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: ${body === "" ? 0 : 100}\r\n\r\n${body}`, () => {
          setImmediate(() => socket.destroy())
        })
      })
      socket.on("error", () => {})
      socket.on("close", () => resume(Effect.void))
    })
  )

const until = (holds: () => boolean) => Effect.repeat(Effect.sleep(5), { until: holds })

const retained = (topic: string) => new Message(topic, Buffer.from("x"), 0, 1, 1, true, undefined, 1000, 0, "p", undefined)

it.live("a change whose caller hangs up is done whole", () =>
  Effect.scoped(
    Effect.gen(function* () {
      yield* api("/tenants/gone", { method: "PUT", body: {} })
      const space = yield* (yield* Messaging).space("gone")
      for (let at = 0; at < 3000; at++) space.retained.publish(retained(`t/${at}`), undefined)
      const isAudited = () => auditEvents.some((event) => event.kind === "admin-change" && event.change === "tenant-delete")
      yield* abandon("DELETE /api/v1/tenants/gone")
      yield* until(isAudited)
      expect(space.retained.match("#")).toEqual([])
      // One whose body never comes whole changes nothing, and holds nobody up.
      yield* abandon("PUT /api/v1/users/half", '{"password":"x"')
      expect((yield* api("/users")).body).toEqual([])
    }).pipe(Effect.provide(layer()))
  )
)

it.live("of two who add the same user one hears of it, and SCRAM keys are made where they are wanted", () =>
  Effect.scoped(
    Effect.gen(function* () {
      const put = (name: string, body: object, headers = {}) => api(`/users/${name}`, { method: "PUT", body, headers })
      const add = (password: string) => put("ann", { password }, { "if-none-match": "*" })
      const answers = yield* Effect.all([add("one"), add("two")], { concurrency: 2 })
      expect(answers.map(({ status }) => status).sort()).toEqual([201, 412])
      expect(yield* add("three")).toMatchObject({ status: 412, body: { error: "UserExists" } })

      expect((yield* put("bob", { password: "x", scram: false })).body).toMatchObject({ hasPassword: true, hasScram: false })
      expect((yield* put("bob", { password: "y" })).body).toMatchObject({ hasScram: false })
      expect((yield* put("bob", { scram: true })).status).toBe(400)
      expect((yield* put("ann", { scram: false })).body).toMatchObject({ hasPassword: true, hasScram: false })

      // What changes something else never brings an older password back.
      const metadata = yield* Metadata
      const hashOf = () => userOf(metadata.image(), "default", "bob")?.passwordHash
      const before = hashOf()
      yield* Effect.all([put("bob", { password: "z" }), put("bob", { superuser: true })], { concurrency: 2 })
      expect(hashOf()).not.toBe(before)
    }).pipe(Effect.provide(layer()))
  )
)
