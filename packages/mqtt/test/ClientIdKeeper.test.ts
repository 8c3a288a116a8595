/** Who gets a client id when several want it, and other nodes answer or do not. */
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import { expect, it } from "vitest"
import type { ClaimWord } from "@effectmq/schemas/rpc/ClientClaims"
import { type Claim, ClientIdKeeper, silentMsMax, type Granted } from "../src/cluster/ClientIdKeeper.js"

const claim: Claim = { tenant: "default", clientId: "c", isClean: false }

/** Three nodes; each has, or had last, a session at the given time. */
const keeping = () => {
  const time = new ManualTime()
  const alive = new Set([1, 2, 3])
  const reached = new Set([1, 2, 3])
  const seen = new Map<number, number>()
  const asked: Array<string> = []
  const silent: Array<number> = []
  const keeper = new ClientIdKeeper({
    alive: () => [...alive].map((nodeId) => ({ nodeId, address: "" })),
    isAnyOffline: () => alive.size < 3,
    ask: ({ nodeId }, word: ClaimWord, done) => {
      if (!reached.has(nodeId)) return done(undefined)
      asked.push(`${nodeId} ${word.is}`)
      done(word.is === "drop" ? true : { seenAtMs: seen.get(nodeId) ?? 0 })
    },
    uptimeMs: () => time.uptimeMs(),
    after: (delayMs, task) => time.after(delayMs, task),
    silent: (nodeId) => void silent.push(nodeId)
  })
  const granted: Array<Granted & { readonly to: number }> = []
  const want = (to: number, more: Partial<Claim> = {}) =>
    keeper.claim(to, { ...claim, ...more }, (answer) => void granted.push({ ...answer, to }))
  return { alive, asked, granted, keeper, reached, seen, silent, time, want }
}

it("names the node with the session that was used last, and drops older ones", () => {
  const { asked, granted, seen, want } = keeping()
  want(1)
  expect(granted.at(-1)?.home).toBe(1)
  seen.set(2, 50).set(3, 70)
  want(1, { clientId: "other" })
  expect(granted.at(-1)?.home).toBe(3)
  expect(asked.filter((text) => text.endsWith("drop"))).toEqual(["2 drop"])
  want(1, { clientId: "clean", isClean: true })
  expect(granted.at(-1)?.home).toBe(1)
})

it("is uncertain that a session does not exist if a group was offline when the claim began, even if it is back by now", () => {
  const { alive, granted, reached, seen, time, want } = keeping()
  alive.delete(3)
  reached.delete(2)
  want(1)
  alive.add(3)
  reached.add(2)
  time.advance(100)
  expect(granted).toMatchObject([{ home: 1, isUncertain: true }])

  alive.delete(3)
  want(1, { clientId: "clean", isClean: true })
  expect(granted.at(-1)).toMatchObject({ home: 1, isUncertain: false })
  seen.set(2, 50)
  want(1, { clientId: "found" })
  expect(granted.at(-1)).toMatchObject({ home: 2, isUncertain: false })
})

it("gives an id to one after the other, also where the first never says that it is done", () => {
  const { granted, keeper, time, want } = keeping()
  want(1)
  want(2)
  want(3)
  expect(granted.map(({ to }) => to)).toEqual([1])
  keeper.settled(granted[0]?.number ?? 0)
  keeper.settled(granted[0]?.number ?? 0)
  expect(granted.map(({ to }) => to)).toEqual([1, 2])
  time.advance(10_000)
  expect(granted.map(({ to }) => to)).toEqual([1, 2, 3])
  time.advance(10_000)
  expect(keeper.size).toBe(0)
})

it("waits for a node that does not answer until it is fenced, and not for ever", () => {
  const { alive, granted, reached, silent, time, want } = keeping()
  reached.delete(3)
  want(1)
  time.advance(1_000)
  expect(granted).toEqual([])
  alive.delete(3)
  time.advance(100)
  expect(granted).toHaveLength(1)
  alive.add(3)
  want(1, { clientId: "other" })
  time.advance(silentMsMax + 100)
  expect(granted).toHaveLength(2)
  expect(silent).toEqual([3])
})
