import { expect, it } from "vitest"
import { NackHistory } from "../src/connectors/shovel/core/NackHistory.js"

/** The first of 30 requests after which a message of 10 bytes, which is nacked in each, counts as rejected. */
const rejectedIn = (laterOf: (round: number) => { bytes: number; isNacked: boolean } | undefined) => {
  const [history, first] = [new NackHistory(), { item: {}, bytes: 10, isNacked: true }]
  return Array.from({ length: 30 }, (_, round) => laterOf(round)).findIndex(
    (later) => history.judge(later === undefined ? [first] : [first, { ...later, item: {} }]).length > 0
  )
}

it("blames a nacked message only if later ones of its size are accepted ten times in a row", () => {
  expect(rejectedIn(() => ({ bytes: 10, isNacked: false }))).toBe(9)
  expect(rejectedIn(() => undefined)).toBe(-1)
  expect(rejectedIn(() => ({ bytes: 9, isNacked: false }))).toBe(-1)
  expect(rejectedIn((round) => ({ bytes: 10, isNacked: round % 8 === 0 }))).toBe(-1)
})
