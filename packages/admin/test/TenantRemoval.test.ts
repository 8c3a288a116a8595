/** Retained messages of a deleted tenant are cleared, also those that another group hands over after the deletion. */
import { expect, it } from "@effect/vitest"
import { Messaging, type MessagingService } from "@effectmq/messaging/Messaging"
import { deltaOf } from "@effectmq/metadata/core/image/Delta"
import { emptyImage, type Image } from "@effectmq/metadata/core/image/Image"
import { Metadata, type MetadataService } from "@effectmq/metadata/Metadata"
import { resolve } from "@effectmq/schemas/config/Settings"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import * as TestClock from "effect/testing/TestClock"
import { ServedProtocols } from "../src/Protocol.js"
import * as ServerSettings from "../src/ServerSettings.js"
import * as TenantRemoval from "../src/access/TenantRemoval.js"

const withTenant = (image: Image, name: string): Image => ({
  ...image,
  tenantsById: image.tenantsById.set(name, { name } as never)
})

const spaceOf = (tenant: string, topics: Set<string>) => ({
  tenant,
  delayed: { count: 0, snapshotIds: () => [] },
  retained: {
    get count() {
      return topics.size
    },
    find: () => {
      const left = Array.from(topics, (topic) => ({ message: { topic } }))
      return {
        get done() {
          return left.length === 0
        },
        next: () => left.pop()
      }
    },
    delete: (topic: string) => topics.delete(topic)
  }
})

/** The tenant `shop` has been deleted, and the tenant `kept` exists. `leader.image` is what the metadata here become when they catch up. */
const started = Effect.gen(function* () {
  let image = withTenant(emptyImage, "kept")
  const leader: { image?: Image } = {}
  const listeners = new Set<Parameters<MetadataService["onChange"]>[0]>()
  const metadata: MetadataService = {
    image: () => image,
    sync: Effect.sync(() => (image = leader.image ?? image)),
    isStale: () => false,
    staleMs: () => 0,
    mayBeFenced: () => false,
    isRemoved: () => false,
    fault: () => undefined,
    changes: Stream.empty,
    onChange: (listener) => {
      listeners.add(listener)
      return () => listeners.delete(listener)
    }
  }
  const [shop, kept] = [new Set<string>(), new Set(["state"])]
  const shopElsewhere = new Set<string>()
  const spaces = [spaceOf("shop", shop), spaceOf("shop", shopElsewhere), spaceOf("kept", kept)]
  const messaging = { spaces: () => spaces } as unknown as MessagingService
  const parts = Layer.mergeAll(
    Layer.succeed(Metadata, metadata),
    Layer.succeed(Messaging, messaging),
    Layer.succeed(ServedProtocols, new Map()),
    Layer.succeed(ServerSettings.ServerSettings, ServerSettings.make(Result.getOrThrow(resolve({ flags: [] }))))
  )
  yield* Layer.build(Layer.provide(TenantRemoval.layer, parts))
  const changeGroups = Effect.sync(() => {
    const before = image
    image = { ...before, nodesById: before.nodesById.set("2", { nodeId: 2 } as never) }
    for (const listener of listeners) listener(deltaOf(before, image))
  })
  return { changeGroups, kept, leader, metadata, shop, shopElsewhere }
})

it.effect("clears messages that arrive within a minute after a change of the groups", () =>
  Effect.gen(function* () {
    const { changeGroups, kept, shop } = yield* started
    yield* changeGroups
    for (const waitMs of [2_000, 10_000, 60_000]) {
      shop.add("late")
      yield* TestClock.adjust(waitMs)
      expect([waitMs, shop.size, kept.size]).toEqual([waitMs, 0, 1])
    }
  })
)

it.effect("keeps the messages of a tenant that was created again, although this node has not heard of it yet", () =>
  Effect.gen(function* () {
    const { changeGroups, leader, metadata, shop } = yield* started
    yield* changeGroups
    leader.image = withTenant(metadata.image(), "shop")
    shop.add("new")
    yield* TestClock.adjust(72_000)
    expect([shop.size, metadata.image()]).toEqual([1, leader.image])
  })
)

it.effect.each([
  ["is cleared if the tenant is still absent", false],
  ["stays if the tenant was created again", true]
] as const)("a message that arrives during the clearing %s", ([, isCreated]) =>
  Effect.gen(function* () {
    const { changeGroups, leader, metadata, shop, shopElsewhere } = yield* started
    yield* changeGroups
    shop.add("old")
    shop.delete = () => {
      if (isCreated) leader.image = withTenant(metadata.image(), "shop")
      shopElsewhere.add("new")
      shop.clear()
      return true
    }
    yield* TestClock.adjust(2_000)
    expect([shop.size, shopElsewhere.size]).toEqual([0, isCreated ? 1 : 0])
  })
)
