import * as Arr from "effect/Array"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { afterEach, expect, it, vi } from "vitest"
import { apply } from "../src/core/image/apply.js"
import { emptyImage } from "../src/core/image/Image.js"
import { Table } from "../src/core/image/Table.js"
import { makeImageHash } from "../src/replication/imageHash.js"
import { ImageView } from "../src/views/ImageView.js"

afterEach(() => vi.restoreAllMocks())

it.each([
  [1, false],
  [5, false],
  [300, true]
])("a reader that is %i changes behind gets them as one delta; whole tables are compared: %s", (count, isWhole) =>
  Effect.gen(function* () {
    const view = new ImageView()
    const pull = Effect.map(yield* Stream.toPull(view.changes), Arr.lastNonEmpty)
    yield* pull
    for (let index = 0; index < count; index++) {
      const before = view.image()
      const after = { ...before, version: index + 1, configByKey: before.configByKey.set(`key${index}`, index) }
      view.show({ before, after, events: undefined })
    }
    const keys = vi.spyOn(Table.prototype, "keys")
    const { after, config } = yield* pull
    expect([after.version, config.added.size, keys.mock.calls.length > 0]).toEqual([count, count, isWhole])
  }).pipe(Effect.scoped, Effect.runPromise)
)

it("listeners hear only of what a snapshot has changed, and the event loop turns during the comparison", async () => {
  const imageOf = (from: number, superuserAt: number) => {
    let image = emptyImage
    for (let at = from; at < from + 2000; at++)
      image = apply(image, { _tag: "UserPut", tenant: "t", name: `${at}`, superuser: at === superuserAt, updatedAtMs: 1 }, 1)
    return image
  }
  const view = new ImageView()
  const heard: Array<unknown> = []
  view.onChange(({ users }) => heard.push([users.removed, users.changed, users.added].map((part) => [...part.keys()])))
  setImmediate(() => heard.push("a turn"))
  view.show(await Effect.runPromise(view.changeToSnapshot(imageOf(0, -1), imageOf(1, 7))))
  expect(heard).toEqual(["a turn", [["t/0"], ["t/7"], ["t/2000"]]])
})

it("a large image has no hash", () => {
  const usersByName = Object.defineProperties(
    emptyImage.usersByName.lazyMap((value) => value),
    { size: { value: 100_001 } }
  )
  expect(Effect.runSync(makeImageHash()({ ...emptyImage, usersByName }))).toBe("")
  expect(Effect.runSync(makeImageHash()(emptyImage))).toHaveLength(64)
})
