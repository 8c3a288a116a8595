/** What the tests of the decider share. */
import type { MetadataCommand } from "@effectmq/schemas/metadata/MetadataCommand"
import * as Either from "effect/Either"
import { expect } from "vitest"
import { apply } from "../src/core/apply.js"
import { decide } from "../src/core/decide.js"
import { emptyImage, type Image } from "../src/core/Image.js"
import { command, tenant } from "./commands.js"

/** Carries commands out, with clocks that agree with theirs; a refused one is a failure of the test. */
export const after = (image: Image, ...commands: ReadonlyArray<MetadataCommand>): Image =>
  commands.reduce((now, wish) => {
    const { events, reply } = Either.getOrThrow(decide(now, wish, wish.atMs))
    const next = events.reduce((state, event, at) => apply(state, event, now.version + at + 1), now)
    if (events.length > 0) expect(reply.version).toBe(next.version)
    return next
  }, image)

export const refusal = (image: Image, wish: MetadataCommand) => Either.getOrThrow(Either.flip(decide(image, wish)))

export const begun = after(emptyImage, command("CreateTenant", { tenant, quota: {} }))
export const orders = command("CreateTopic", { tenant, name: "orders" })
export const withTopic = after(begun, orders)
