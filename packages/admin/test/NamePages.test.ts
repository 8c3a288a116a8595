import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { firstOf, type PageWanted, pageOf } from "../src/http/NamePages.js"

const names = Array.from({ length: 30_000 }, (_, index) => `device-${(index * 7919) % 30_000}`)
const page = (wanted: PageWanted) =>
  Effect.map(
    pageOf(names, (name) => name, wanted),
    ({ items, more }) => ({ items, more })
  )

it.live("pages follow each other in the order of names, and hold every name once", () =>
  Effect.gen(function* () {
    const seen: Array<string> = []
    let after: string | undefined
    for (;;) {
      const { items, more } = yield* page({ contains: "ICE-12", after, limit: 100 })
      seen.push(...items)
      if (!more) break
      after = items.at(-1)
    }
    expect(seen).toEqual(names.filter((name) => name.startsWith("device-12")).sort())
  })
)

it.live("a long page has the first names after the given one", () =>
  Effect.gen(function* () {
    const after = "device-1"
    const expected = names.filter((name) => name > after).sort()
    expect(yield* page({ after, limit: 5000 })).toEqual({ items: expected.slice(0, 5000), more: true })
  })
)

it.live("without a limit all that match come, and others have their turn meanwhile", () =>
  Effect.gen(function* () {
    let turns = 0
    const timer = setInterval(() => turns++, 0)
    const { items, more } = yield* page({ contains: "" })
    clearInterval(timer)
    expect([items.length, more]).toEqual([30_000, false])
    expect(turns).toBeGreaterThan(0)
    expect(yield* firstOf(names, (name) => name.endsWith("9"), 3)).toMatchObject({ more: true, items: { length: 3 } })
  })
)
