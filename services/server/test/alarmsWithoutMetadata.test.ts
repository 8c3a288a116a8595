/** An operator needs the alarms most when the node's disk hangs, and no read of the metadata is confirmed then. */
import { expect, it } from "@effect/vitest"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as Effect from "effect/Effect"
import { api, layer } from "./adminHarness.js"

it.live("the alarms are shown without a read of the metadata", () =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const { sync } = metadata
    Object.assign(metadata, { sync: Effect.never })
    const answer = yield* api("/alarms")
    Object.assign(metadata, { sync })
    expect(answer).toMatchObject({ status: 200, body: { active: expect.any(Array) } })
  }).pipe(Effect.scoped, Effect.provide(layer()))
)
