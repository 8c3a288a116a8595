import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { OpeningTurns } from "../src/OpeningTurns.js"

it("overlaps neither two effects of one key nor an exclusive one, also when waiters are interrupted", async () => {
  const turns = new OpeningTurns(3)
  const running: Array<string> = []
  let runningMax = 0
  const pause = (count: number) => Effect.repeat(Effect.yieldNow, { times: count })
  const work = (key: string) =>
    Effect.acquireUseRelease(
      Effect.sync(() => {
        expect(running.filter((other) => other === key || other === "all" || key === "all")).toEqual([])
        runningMax = Math.max(runningMax, running.push(key))
      }),
      () => pause(20),
      () => Effect.sync(() => running.splice(running.indexOf(key), 1))
    )
  const effects = Array.from({ length: 200 }, (_, at) => {
    const key = String((at * at) % 11)
    const turn = at % 17 === 0 ? turns.exclusive(work("all")) : turns[at % 5 === 0 ? "serial" : "concurrent"](key, work(key))
    return Effect.andThen(pause(5 * at), at % 3 === 0 ? Effect.raceFirst(turn, pause(at)) : turn)
  })
  await Effect.runPromise(Effect.all(effects, { concurrency: "unbounded" }))
  expect([3, 4]).toContain(runningMax)
})
