/** What the tests of the decider share. */
import type { MetadataCommand } from "@effectmq/schemas/metadata/MetadataCommand"
import * as Result from "effect/Result"
import { expect } from "vitest"
import { apply } from "../src/core/image/apply.js"
import { decide } from "../src/core/deciders/decide.js"
import { emptyImage, type Image } from "../src/core/image/Image.js"
import { command, tenant } from "./commands.js"

/** Carries commands out, with clocks that agree with theirs; a refused one is a failure of the test. */
export const after = (image: Image, ...commands: ReadonlyArray<MetadataCommand>): Image =>
  commands.reduce((now, wish) => {
    const { events, reply } = Result.getOrThrow(decide(now, wish, wish.atMs))
    const next = events.reduce((state, event, at) => apply(state, event, now.version + at + 1), now)
    if (events.length > 0) expect(reply.version).toBe(next.version)
    return next
  }, image)

export const refusal = (image: Image, wish: MetadataCommand) => Result.getOrThrow(Result.flip(decide(image, wish)))

export const begun = after(emptyImage, command("CreateTenant", { tenant, quota: {} }))
export const orders = command("CreateTopic", { tenant, name: "orders" })
export const withTopic = after(begun, orders)
