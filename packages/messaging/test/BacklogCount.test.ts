import { expect, it } from "vitest"
import { countBacklog } from "../src/log/BacklogCount.js"
import { CountProgress } from "../src/log/CountProgress.js"
import type { MessageLog, ReadCallback } from "../src/log/MessageLog.js"
import type { LogEntry } from "../src/subscribers/Subscriber.js"

const instantTime = { afterTick: (task: () => void) => task() }

it.each([
  [[2, 4, 6], 6],
  [[2, 2, 6], 2]
])("feeds may pass over the log only up to the first read that made no progress: %j", (nextOffsets, reached) => {
  const left = [...nextOffsets]
  const counts = [new CountProgress()]
  const log = {
    counts,
    sourceCount: 1,
    arrivals: { isFleet: true, rest: (task: () => void) => task() },
    start: () => 0,
    dispatched: () => 6,
    read: (_source: number, _from: number, _bytesMax: number, _wants: unknown, done: ReadCallback) =>
      done([], left.shift() ?? 6, 0)
  }
  countBacklog({} as never, log as never, instantTime as never)
  expect(counts).toMatchObject([{ reached, isRunning: false }])
})

it("reads a long log only after the turn that asked for the count", () => {
  const [tasks, readSources]: [Array<() => void>, Array<number>] = [[], []]
  const log = {
    counts: [new CountProgress(), new CountProgress()],
    sourceCount: 2,
    start: () => 0,
    dispatched: (source: number) => [1_000_000, 5][source],
    read: (source: number) => readSources.push(source)
  }
  countBacklog({} as never, log as never, { after: (_ms: number, task: () => void) => tasks.push(task) } as never)
  expect(readSources).toEqual([1])
  for (const task of tasks) task()
  expect(readSources).toEqual([1, 0])
})

it("looks a topic up only once where most messages wait for a subscriber, and counts the same", () => {
  const counted: Array<number> = []
  const matchFor = (position: number) => ({
    qos: 1,
    since: [],
    subscriber: { durable: true, logPosition: () => position, deliverLogged: ({ offset }: LogEntry) => counted.push(offset) }
  })
  const routes = { logReaders: (topic: string) => ({ logged: [matchFor(topic === "behind" ? 0 : topics.length)] }) }
  const topics = ["behind", "behind", "behind", "read", "read", "read", "read", "behind"]
  const searches: Array<boolean | undefined> = []
  const read: MessageLog["read"] = (source, from, _bytesMax, wants, done, isSearched) => {
    searches.push(isSearched)
    const piece = [from, from + 1].map((offset) => ({ message: { topic: topics[offset] }, offset, source }))
    done(piece.filter(({ message }) => wants(message.topic)) as Array<LogEntry>, from + 2, 0)
  }
  const arrivals = { isFleet: true, rest: (task: () => void) => task() }
  const log = { arrivals, counts: [new CountProgress()], sourceCount: 1, start: () => 0, dispatched: () => topics.length, read }
  countBacklog(routes as never, log as never, instantTime as never)
  expect(counted).toEqual([0, 1, 2, 7])
  expect(searches).toEqual([true, false, false, true])
})
