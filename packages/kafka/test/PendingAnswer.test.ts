import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { expect, it } from "vitest"
import { PendingAnswer } from "../src/requests/PendingAnswer.js"

it("continues a waiting fiber only after the code that settles the answer has ended", async () => {
  const answer = new PendingAnswer<string>()
  const order: Array<string | undefined> = []
  const fiber = Effect.runFork(Effect.map(answer.effect, (result) => order.push(result)))
  answer.settle("answered")
  order.push("settled")
  await Effect.runPromise(Fiber.join(fiber))
  expect(order).toEqual(["settled", "answered"])
})

it("settles a long line of answers that wait for each other without growing the stack", async () => {
  const answers = Array.from({ length: 10_000 }, () => new PendingAnswer<number>())
  const fibers = answers.map((answer, at) => Effect.runFork(Effect.map(answer.effect, () => answers[at + 1]?.settle(at))))
  answers[0]?.settle(0)
  expect(await Effect.runPromise(Fiber.joinAll(fibers))).toHaveLength(answers.length)
})
