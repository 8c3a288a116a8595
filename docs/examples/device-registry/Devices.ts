// A copy of the table in memory, because the broker asks for rights in the middle of a message and cannot wait. Each node follows the table itself.
import { isDeepStrictEqual } from "node:util"
import { Context, Effect, Layer, Schema } from "effect"
import type { FollowRights } from "effectmq/security/Authorizer"
import { openDatabase } from "./database.ts"

const Filters = Schema.fromJsonString(Schema.Array(Schema.String))
const Device = Schema.Struct({ name: Schema.String, secret_hash: Schema.String, publish: Filters, subscribe: Filters })
type Device = typeof Device.Type
const decodeDevice = Schema.decodeUnknownOption(Device)

export class Devices extends Context.Service<
  Devices,
  { find(name: string | undefined): Device | undefined; readonly onChange: FollowRights }
>()("Devices") {}

const make = Effect.fnUntraced(function* (path: string) {
  const database = yield* Effect.acquireRelease(
    Effect.try({ try: () => openDatabase(path), catch: (error) => new Error(`${path} cannot be opened: ${error}`) }),
    (opened) => Effect.sync(() => opened.close())
  )
  const listeners = new Set<Parameters<FollowRights>[0]>()
  let devicesByName = new Map<string, Device>()
  let version: unknown

  const refresh = Effect.gen(function* () {
    // This number changes when another connection commits.
    const latest = database.prepare("PRAGMA data_version").get()?.["data_version"]
    if (latest === version) return
    const next = new Map<string, Device>()
    for (const row of database.prepare("SELECT * FROM devices").all()) {
      const device = decodeDevice(row)
      // One bad row must not keep the other changes out.
      if (device._tag === "Some") next.set(device.value.name, device.value)
      else yield* Effect.logWarning(`the device ${row["name"]} is ignored, because its rights are not lists in JSON`)
    }
    const previous = devicesByName
    devicesByName = next
    version = latest
    // The broker asks again as soon as it is notified, so the new rights must be in place first.
    for (const [user, device] of previous) {
      if (isDeepStrictEqual(device, next.get(user))) continue
      for (const listener of listeners) listener({ tenant: "default", user })
    }
  })

  yield* refresh
  yield* refresh.pipe(
    Effect.catchDefect((error) => Effect.logError("the devices cannot be read, so their last known rights apply", error)),
    Effect.delay("500 millis"),
    Effect.forever,
    Effect.forkScoped
  )
  return Devices.of({
    find: (name) => (name === undefined ? undefined : devicesByName.get(name)),
    onChange: (listener) => {
      listeners.add(listener)
      return () => void listeners.delete(listener)
    }
  })
})

export const layer = (path: string) => Layer.effect(Devices, make(path))
