import { expect, it } from "vitest"
import type { StoredGenerations } from "../src/rollback/GenerationFile.js"
import { Generations } from "../src/rollback/Generations.js"

let starts = 0
const start = (stored?: StoredGenerations) => new Generations(stored, `start ${++starts}`, true)

/** Returns what is then on its disk. */
const advance = (node: Generations): StoredGenerations => {
  const stored = node.next()
  node.advanced(stored)
  return stored
}

/** `one` is node 1, and `other` is any other. */
const meet = (one: Generations, other: Generations): boolean => {
  other.take(1, one.reportFor(2))
  one.take(2, other.reportFor(1))
  return one.isRolledBack
}

/** Node 1 has run beside `witness` since the copy was made. */
const history = () => {
  const [one, witness] = [start(), start()]
  const copy = advance(one)
  const latest = advance(one)
  meet(one, witness)
  return { copy, latest, one, witness: start(advance(witness)) }
}

it("a node is not rolled back while it runs, after a restart, or without its file", () => {
  const { latest, one, witness } = history()
  expect([one, start(latest), start()].map((node) => meet(node, witness))).toEqual([false, false, false])
})

it("an older copy is recognised, even after it has advanced beside a node that cannot tell", () => {
  const { copy, witness } = history()
  const restored = start(copy)
  expect(meet(restored, start())).toBe(false)
  advance(restored)
  expect(meet(restored, witness)).toBe(true)
})

it("a node stays rolled back over restarts until it rejoins", () => {
  const { copy, witness } = history()
  const restored = start(copy)
  meet(restored, witness)
  const again = start(advance(restored))
  expect(again.isRolledBack).toBe(true)
  again.rejoin("new")
  expect([meet(again, witness), meet(start(advance(again)), witness)]).toEqual([false, false])
})
