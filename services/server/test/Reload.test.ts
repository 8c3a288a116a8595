/** What SIGHUP means depends on the terminal. */
import process from "node:process"
import { expect, it, vi } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import { onHangup } from "../src/settings/Reload.js"

it.live("reloads if its input is a terminal that does not control it, as under setsid", ({ onTestFinished }) =>
  Effect.gen(function* () {
    const outcome = yield* Deferred.make<string>()
    const { isTTY } = process.stdin
    process.stdin.isTTY = true
    const kill = vi.spyOn(process, "kill").mockImplementation(() => {
      Deferred.doneUnsafe(outcome, Effect.succeed("stopped"))
      return true
    })
    onTestFinished(() => {
      kill.mockRestore()
      process.stdin.isTTY = isTTY
    })
    yield* onHangup(Effect.asVoid(Deferred.succeed(outcome, "reloaded")))
    process.listeners("SIGHUP").at(-1)?.("SIGHUP")
    expect(yield* Deferred.await(outcome)).toBe("reloaded")
  })
)
