/**
 * The broker's assignors, on random groups that change step by step.
 */
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { expect, it } from "vitest"
import { range, simple, uniform } from "../src/groups/core/assignors.js"
import type { Assignee } from "../src/groups/core/Seat.js"
import { type GroupTopic, indexOfKey, partitionKey, sortedKeys, topicIdOfKey } from "../src/groups/core/PartitionKey.js"
import { below } from "./support/randomMessage.js"

const topicsOf = (...counts: ReadonlyArray<number>): Array<GroupTopic> =>
  counts.map((partitions, at) => ({ name: `t${at}`, topicId: at + 1, partitions }))

const memberOf = (memberId: string, topics: ReadonlyArray<GroupTopic>): Assignee => ({
  memberId,
  instanceId: undefined,
  topics,
  current: []
})

const allKeys = (members: ReadonlyArray<Assignee>) =>
  sortedKeys(
    [...new Set(members.flatMap(({ topics }) => topics))].flatMap(({ partitions, topicId }) =>
      Array.from({ length: partitions }, (_, index) => partitionKey(topicId, index))
    )
  )

const reads = ({ topics }: Assignee, key: number) => topics.some(({ topicId }) => topicId === topicIdOfKey(key))

const assigned = (assignor: typeof uniform, members: ReadonlyArray<Assignee>): Array<Assignee> =>
  assignor(members).map((current, at) => ({ ...(members[at] as Assignee), current }))

it.each(Object.entries({ uniform, range, simple }))(
  "%s covers all partitions with subscribers, and is stable",
  (name, assignor) => {
    for (let seed = 0; seed < 60; seed++) {
      const random = new SeededRandom(seed)
      const topics = topicsOf(...Array.from({ length: 4 }, () => 1 + below(random, 12)))
      let members: Array<Assignee> = []
      for (let step = 0; step < 12; step++) {
        if (below(random, 3) === 0) members.splice(below(random, members.length), 1)
        else
          members.push(
            memberOf(
              `m${step}`,
              topics.filter(() => seed % 2 === 0 || below(random, 2) === 0)
            )
          )
        members = assigned(assignor, members)
        const given = members.flatMap(({ current }) => current)
        expect(sortedKeys(name === "simple" ? new Set(given) : given)).toEqual(allKeys(members))
        expect(members.every((member) => member.current.every((key) => reads(member, key)))).toBe(true)
        expect(assigned(assignor, members)).toEqual(members)
        const couldRelieve = (taker: Assignee, { current }: Assignee) =>
          current.length > taker.current.length + 1 && current.some((key) => reads(taker, key))
        if (name === "uniform") expect(members.some((taker) => members.some((giver) => couldRelieve(taker, giver)))).toBe(false)
        if (name === "simple")
          expect(members.every((one) => new Set(one.current.map(topicIdOfKey)).size === one.topics.length)).toBe(true)
      }
    }
  }
)

it("uniform moves only what a new member gets", () => {
  const topics = topicsOf(7, 12, 5)
  let members: Array<Assignee> = []
  for (let count = 1; count < 30; count++) {
    const after = assigned(uniform, [...members, memberOf(`m${count}`, topics)])
    expect(members.every(({ current }, at) => after[at]?.current.every((key) => current.includes(key)))).toBe(true)
    members = after
  }
})

it("range gives a member the same indexes of each topic", () => {
  const topics = topicsOf(5, 5)
  expect(range([memberOf("b", topics), memberOf("a", topics)]).map((keys) => keys.map(indexOfKey))).toEqual([
    [3, 4, 3, 4],
    [0, 1, 2, 0, 1, 2]
  ])
})

const crowdOf = (count: number, topicsAt: (at: number) => ReadonlyArray<GroupTopic>) =>
  Array.from({ length: count }, (_, at) => memberOf(`m${at}`, topicsAt(at)))

const loadsOf = (targets: ReturnType<typeof uniform>) => [...new Set(targets.map(({ length }) => length))].sort()

it("uniform spreads the partitions of one member over thousands in a few steps for each", () => {
  const topics = topicsOf(...Array.from({ length: 20 }, () => 1000))
  const [first] = assigned(uniform, [memberOf("first", topics)])
  for (const current of [first.current, []]) {
    const budget = { stepsLeft: 10 * 20_000 }
    expect(loadsOf(uniform([{ ...first, current }, ...crowdOf(1999, () => topics)], budget))).toEqual([10])
    expect(budget.stepsLeft).toBeGreaterThan(0)
  }
})

it("uniform gives out everything when its steps are used up, and later runs even it out", () => {
  const topics = topicsOf(...Array.from({ length: 30 }, (_, at) => 1 + 3 * at))
  let members = crowdOf(30, (at) => topics.slice(0, at + 1))
  let runs = 0
  for (const budget = { stepsLeft: -1 }; budget.stepsLeft < 0 && runs < 100; runs++) {
    budget.stepsLeft = 3000
    members = uniform(members, budget).map((current, at) => ({ ...members[at], current }))
    expect(sortedKeys(members.flatMap(({ current }) => current))).toEqual(allKeys(members))
    expect(budget.stepsLeft).toBeGreaterThan(-1000)
  }
  expect([runs > 1, runs < 100]).toEqual([true, true])
  expect(assigned(uniform, members)).toEqual(members)
})
