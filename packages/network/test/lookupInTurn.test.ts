import dns from "node:dns"
import { expect, it, onTestFinished, vi } from "vitest"
import { lookupInTurn } from "../src/sockets/lookupInTurn.js"

it("answers equal lookups with one call, and asks again afterwards", async () => {
  const answers: Array<(error: null, address: string, family: number) => void> = []
  const lookup = vi.spyOn(dns, "lookup").mockImplementation(((_: string, __: object, done: never) => answers.push(done)) as never)
  onTestFinished(() => lookup.mockRestore())
  const ask = () => new Promise((resolve) => lookupInTurn("node-2.example", {}, (_, address) => resolve(address)))
  const first = Promise.all(Array.from({ length: 100 }, ask))
  answers[0](null, "127.0.0.2", 4)
  expect(await first).toEqual(new Array(100).fill("127.0.0.2"))
  const second = ask()
  expect(answers).toHaveLength(2)
  answers[1](null, "127.0.0.3", 4)
  expect(await second).toBe("127.0.0.3")
})
