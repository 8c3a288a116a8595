/**
 * The requests to an HTTP service, and the cache of its answers.
 */
import { expect, it } from "vitest"
import type { Verdict } from "../src/providers/core/LoginRules.js"
import { requestOf } from "../src/providers/core/RequestTemplate.js"
import { make } from "../src/providers/http/HttpProvider.js"
import { AskedRights } from "../src/providers/http/AskedRights.js"
import { ClientQuestions } from "../src/providers/http/ClientQuestions.js"
import { ServiceDown } from "../src/providers/http/HttpService.js"

const template = { url: "http://auth/u/${username}", method: "POST", headers: {}, body: { in: { user: "${username}" } } } as const

it("keeps a client's text as one value in a path, a query, a form and JSON", () => {
  const values = { username: 'a/../?b=c&d#"${password}', password: "secret" }
  const json = requestOf(template, values)
  expect(new URL(json?.url ?? "").pathname).toBe(`/u/${encodeURIComponent(values.username)}`)
  expect(JSON.parse(json?.body ?? "")).toEqual({ in: { user: values.username } })
  const flat = { ...template, body: { user: "${username}" } }
  const form = requestOf({ ...flat, headers: { "content-type": "application/x-www-form-urlencoded" } }, values)
  const query = new URL(requestOf({ ...flat, method: "GET" }, values)?.url ?? "").search
  for (const fields of [form?.body, query]) expect([...new URLSearchParams(fields)]).toEqual([["user", values.username]])
})

it.each(["..", ".", "a\r\nx-admin: 1", "\ud800"])("sends no request for the name %j", (username) => {
  expect(requestOf({ ...template, headers: { "x-user": "${username}" } }, { username })).toBeUndefined()
})

it.each([
  [{ userUrl: "http://${username}.example/" }, "placeholder in its host"],
  [{ userBody: { pem: "${cert_pem}" } }, "${cert_pem} is not supported"],
  [{ topicUrl: "http://auth/${password}" }, "${password} is not supported"]
])("refuses the options %j", (options, problem) => {
  expect(() => make({ format: "emqx", userUrl: "http://auth/", ...options })).toThrow(problem)
})

it("refreshes a used answer in the background, asks again for an idle one, and keeps it while the service is down", async () => {
  let [nowMs, count, answer] = [0, 0, "allow" as Verdict | undefined]
  const changes: Array<unknown> = []
  const rights = new AskedRights({
    ...{ cacheMs: 60_000, concurrencyMax: 16, waitingMax: 10 },
    nowMs: () => nowMs,
    ask: async () => {
      count++
      return answer ?? Promise.reject(new ServiceDown())
    },
    warn: () => {}
  })
  rights.listeners.add((change) => changes.push(change))
  const owner = { tenant: "default", user: "ann" }
  const client = new ClientQuestions(rights, owner, { tenant: "default", address: "" }, () => [
    { url: "http://auth/", method: "GET", headers: {} }
  ])
  /** The verdict, and whether the check had to wait. */
  const check = async () => {
    let verdict: Verdict | undefined
    const judge = () => void (verdict = client.verdictOf({ kind: "queue", action: "publish", name: "jobs" }))
    const hasWaited = (await client.learn(judge)) !== undefined
    if (hasWaited) judge()
    await new Promise(setImmediate)
    return [verdict, hasWaited]
  }
  expect([await check(), await check(), count]).toEqual([["allow", true], ["allow", false], 1])
  ;[nowMs, answer] = [60_000, "deny"]
  expect([await check(), await check(), changes]).toEqual([["allow", false], ["deny", false], [owner]])
  ;[nowMs, answer] = [180_000, "allow"]
  expect(await check()).toEqual(["allow", true])
  ;[nowMs, answer, count] = [240_000, undefined, 0]
  expect([await check(), await check(), count]).toEqual([["allow", false], ["allow", false], 1])
  nowMs = 3_600_000
  expect(await check()).toEqual(["allow", false])
})

/** Repeats a check of several queues as a protocol does, while each request takes longer than an answer lasts. Returns the number of waits. */
const waitsFor = async (queues: ReadonlyArray<string>, answer: (url: string) => Verdict | undefined) => {
  let nowMs = 0
  const rights = new AskedRights({
    ...{ cacheMs: 1000, concurrencyMax: 16, waitingMax: 10 },
    nowMs: () => nowMs,
    ask: async ({ url }) => {
      await new Promise(setImmediate)
      nowMs += 7000
      return answer(url) ?? Promise.reject(new Error("status 500"))
    },
    warn: () => {}
  })
  const client = new ClientQuestions(rights, { tenant: "default", user: "ann" }, { tenant: "default", address: "" }, (use) =>
    ["host", "name" in use ? use.name : ""].map((url) => ({ url, method: "GET", headers: {} }))
  )
  let verdicts: ReadonlyArray<Verdict | undefined> = []
  const judge = () => void (verdicts = queues.map((name) => client.verdictOf({ kind: "queue", action: "publish", name })))
  let count = 0
  while (count < 10 && (await client.learn(judge)) !== undefined) count++
  return { count, verdicts }
}

it("waits once for each answer of a service that is slower than the cache lasts", async () => {
  expect(await waitsFor(["a", "b"], () => "allow")).toEqual({ count: 2, verdicts: ["allow", "allow"] })
})

it("waits once for requests that fail slowly", async () => {
  const answer = (url: string) => (url === "host" ? "allow" : undefined)
  expect(await waitsFor(["a", "b"], answer)).toEqual({ count: 2, verdicts: [undefined, undefined] })
})

/** A service with one request at a time, which answers nothing until `release` is called. */
const busyService = () => {
  let release = () => {}
  const released = new Promise<void>((resolve) => (release = resolve))
  const asked: Array<string> = []
  const rights = new AskedRights({
    ...{ cacheMs: 60_000, concurrencyMax: 1, waitingMax: 10 },
    nowMs: () => 0,
    ask: ({ url }) => {
      asked.push(url)
      return released.then(() => "allow")
    },
    warn: () => {}
  })
  const needs = (...queues: ReadonlyArray<string>) => {
    const client = new ClientQuestions(rights, { tenant: "default", user: "ann" }, { tenant: "default" }, (use) => [
      { url: "name" in use ? use.name : "", method: "GET", headers: {} }
    ])
    const isAnswered = client.learn(() => {
      for (const name of queues) client.verdictOf({ kind: "queue", action: "publish", name })
    })
    return { isAnswered, leave: () => client.withdraw() }
  }
  return { asked, needs, release }
}

it("drops the questions of a client that has left, except those that another client waits for", async () => {
  const { asked, needs, release } = busyService()
  const [gone, staying] = [needs("sent", "shared", "a", "b", "c", "d"), needs("shared")]
  gone.leave()
  gone.leave()
  release()
  expect([await gone.isAnswered, await staying.isAnswered]).toEqual([false, true])
  expect(asked).toEqual(["sent", "shared"])
})

it("asks again for a client that needs a right in the turn in which it was withdrawn", async () => {
  const { asked, needs, release } = busyService()
  needs("sent")
  needs("again").leave()
  const [second, third] = [needs("again"), needs("again")]
  await new Promise(setImmediate)
  third.leave()
  release()
  expect(await second.isAnswered).toBe(true)
  expect(asked).toEqual(["sent", "again"])
})
