import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"
import { expect, it } from "vitest"
import { warmUp } from "../src/internal/warmUp.js"

it("sends its messages, and logs nothing of the temporary broker", async () => {
  const lines: Array<unknown> = []
  const logger = Logger.make(({ annotations, message }) => void lines.push([String(message), Object.fromEntries(annotations)]))
  await Effect.runPromise(Effect.provide(warmUp, Logger.replace(Logger.defaultLogger, logger)))
  expect(lines).toEqual([["the message path is warmed up", { messages: 450 }]])
})
