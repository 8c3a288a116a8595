import type { MetadataService } from "@effectmq/metadata/Metadata"
import * as Effect from "effect/Effect"
import { expect, it, vi } from "vitest"
import { GroupLinks } from "../src/links/GroupLinks.js"

it.each([
  ['{"channel":"c","from":2,"epoch":3,"to":1}', undefined],
  ['{"channel":"c","from":2,"epoch":2,"to":1}', "2 has a new owner"],
  ['{"channel":"c","from":2,"to":1}', "the field epoch is missing or invalid"],
  ["{", "the first frame of a link cannot be read"]
])("accepts the hello %s only if it has the current epoch", (hello, reason) => {
  const metadata = { image: () => ({ groupsById: new Map([["2", { epoch: 3 }]]) }) } as unknown as MetadataService
  const links = new GroupLinks(1, metadata, undefined, () => {})
  const transport = links.transportOf({ groupId: 1, epoch: 0, isLeaving: false, isOver: false })
  const [onFrame, close] = [vi.fn(), vi.fn()]
  const greet = Effect.sync(() => {
    const handler = links.accept({ peerNodeId: 2, peerAddress: "", saturated: false, send: () => {}, close })
    handler.onFrame(Buffer.from(hello))
    handler.onFrame(Buffer.from("data"))
  })
  const serve = transport.accept("c", () => ({ onFrame, onClose: () => {} }))
  Effect.runSync(Effect.scoped(Effect.andThen(serve, greet)))
  expect(close.mock.calls).toEqual(reason === undefined ? [] : [[expect.stringContaining(reason)]])
  expect(onFrame).toHaveBeenCalledTimes(reason === undefined ? 1 : 0)
})
