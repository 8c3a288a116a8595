import type { User } from "@effectmq/schemas/metadata/User"
import { expect, it } from "vitest"
import { ScramIterations } from "../src/authentication/ScramIterations.js"

const userWith = (iterations?: number) => ({ scram: iterations && { iterations } }) as unknown as User

it("names only iterations that users have, as often as they have them", () => {
  const counts = new ScramIterations()
  counts.count(userWith(), 1)
  expect(counts.at(0.5)).toBeUndefined()
  counts.count(userWith(5000), -1)
  for (const iterations of [8192, 4096, 5000, 8192, 8192]) counts.count(userWith(iterations), 1)
  expect([0, 0.24, 0.25, 0.99].map((quantile) => counts.at(quantile))).toEqual([4096, 4096, 8192, 8192])
})
