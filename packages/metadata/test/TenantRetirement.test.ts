import { expect, it } from "@effect/vitest"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import * as Effect from "effect/Effect"
import * as TestClock from "effect/testing/TestClock"
import type { Image } from "../src/core/image/Image.js"
import { makeTenantRetirement } from "../src/views/TenantRetirement.js"

/** The metadata lack the tenant `shop`. A synchronization takes a minute. */
const begin = Effect.gen(function* () {
  const tenantsById = new Map([["default", {}]])
  const image = { tenantsById, nodesById: new Map() } as unknown as Image
  const steps: Array<string> = []
  const disk = { isFull: false }
  const retirement = yield* makeTenantRetirement({
    metadata: { image: () => image, sync: Effect.as(Effect.sleep("1 minute"), image) },
    opening: inTurns(1),
    forget: () => steps.push("forget"),
    remove: () => (disk.isFull ? Effect.fail({ message: "full" }) : Effect.sync(() => steps.push("remove")))
  })
  retirement.used("shop")
  yield* retirement.scoped(
    "shop",
    Effect.addFinalizer(() => Effect.sync(() => steps.push("close")))
  )
  yield* TestClock.adjust("1 minute")
  return { disk, retirement, steps, tenantsById }
})

it.effect("removes a deleted tenant once, and repeats a failed removal", () =>
  Effect.gen(function* () {
    const { disk, steps } = yield* begin
    disk.isFull = true
    yield* TestClock.adjust("1 minute")
    disk.isFull = false
    yield* TestClock.adjust("5 minutes")
    expect(steps).toEqual(["forget", "close", "forget", "remove"])
  })
)

it.effect.each(["used", "created"])("keeps a tenant that is %s while the metadata are synchronized", (event) =>
  Effect.gen(function* () {
    const { retirement, steps, tenantsById } = yield* begin
    if (event === "used") retirement.used("shop")
    else tenantsById.set("shop", {})
    yield* TestClock.adjust("1 minute")
    expect(steps).toEqual([])
  })
)
