import { expect, it, vi } from "vitest"
import { LargeMap, partSizeMax } from "@effectmq/runtime/collections/LargeMap"
import { LargeSet } from "../src/collections/LargeSet.js"

it.each([
  ["numbers", (at: number) => at],
  ["texts", (at: number) => `key-${at}`]
] as const)("has each of its %s once, also when a key of a later part is set while the first part has room", (_, keyOf) => {
  const map = new LargeMap<number | string, number>()
  const last = partSizeMax + 100
  for (let at = 0; at <= last; at++) map.set(keyOf(at), at)
  map.delete(keyOf(0))
  map.set(keyOf(last), -1).set(keyOf(1), -2)
  expect([map.size, map.get(keyOf(last)), map.get(keyOf(1)), map.has(keyOf(0))]).toEqual([last, -1, -2, false])
  expect(map.valueArray().join()).toBe([...map.values()].join())
  let visits = 0
  for (const [key] of map) if (map.delete(key)) visits++
  expect([visits, map.size, [...map.values()]]).toEqual([last, 0, []])
})

it("finds and deletes the entries of both sides when the further parts hold most of them", () => {
  const map = new LargeMap<string, number>()
  const last = 2 * partSizeMax + 100
  for (let at = 0; at <= last; at++) map.set(`key-${at}`, at)
  const keys = ["key-0", `key-${last}`, "other"]
  expect(keys.map((key) => map.get(key))).toEqual([0, last, undefined])
  expect(keys.map((key) => map.delete(key))).toEqual([true, true, false])
  expect([map.size, keys.some((key) => map.has(key))]).toEqual([last - 1, false])
})

it("asks as few maps for an object of a large set as for a text", () => {
  const members = Array.from({ length: 4 * partSizeMax }, (_, at) => ({ name: `member-${at}` }))
  const set = new LargeSet<{ name: string }>(({ name }) => name)
  for (const member of members) set.add(member)
  const last = members[members.length - 1]
  const namesake = { ...last }
  const lookups = vi.spyOn(LargeMap.prototype, "get")
  const found = [set.has(last), set.has(namesake)]
  const lookupCount = lookups.mock.calls.length
  lookups.mockRestore()
  expect([found, lookupCount]).toEqual([[true, false], 4])
  expect([set.delete(namesake), set.delete(last), set.size]).toEqual([false, true, members.length - 1])
})
