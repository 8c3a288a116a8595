/** A program may decorate the `Messaging` service. The broker's parts must then take their spaces from the decorator. */
import * as Effect from "effect/Effect"
import { expect, it, vi } from "vitest"
import { borrowSpace, type MessagingService } from "../src/Messaging.js"
import type { SpaceHolder } from "../src/space/SpaceHolder.js"
import type { TenantSpace } from "../src/space/TenantSpace.js"

it("borrows through a decorator that keeps `space`, and calls the `space` of one that replaces it", () => {
  const [pinned, borrowed] = [{}, {}] as Array<TenantSpace>
  const holder: SpaceHolder = { isIdle: () => true, forget: () => {} }
  const borrow = vi.fn(() => Effect.succeed(borrowed))
  const open = vi.fn((_tenant: string) => Effect.succeed(pinned))
  const inner: MessagingService = { space: Object.assign(open, { borrow }), spaces: () => [] }
  const replacing: MessagingService = { ...inner, space: (tenant) => inner.space(`eu-${tenant}`) }
  expect(Effect.runSync(borrowSpace({ ...inner }, "shop", holder))).toBe(borrowed)
  expect(Effect.runSync(borrowSpace(replacing, "shop", holder))).toBe(pinned)
  expect([borrow.mock.calls, open.mock.calls]).toEqual([[["shop", holder]], [["eu-shop"]]])
})
