import { emptyImage } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { checkCountsReadable } from "../src/admin/checkCountsReadable.js"

it.each([
  ["0.8.9", "not open", 503],
  ["0.8.9", undefined, 200],
  ["0.9.0", "not open", 200]
])("with a node of %s, a queue with the fault %s gives the status %i", (version, fault, expected) => {
  const nodesById = emptyImage.nodesById.set("1", { version: "0.9.0" } as never).set("2", { version } as never)
  const image = { ...emptyImage, nodesById }
  const status = checkCountsReadable({ isRestoring: false }, [{ queue: { name: "jobs", fault } } as never]).pipe(
    Effect.match({ onSuccess: () => 200, onFailure: (error) => error.status }),
    Effect.provideService(Metadata, { image: () => image } as never)
  )
  expect(Effect.runSync(status)).toBe(expected)
})
