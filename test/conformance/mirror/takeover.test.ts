/**
 * A second site takes over the connectors that read a third broker, and a rule on MQTT filters whose outputs the first site has not written.
 */
import { once } from "node:events"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest"
import { Broker, caughtUp, Site } from "../../support/MirrorSites.js"

const range = (from: number, until: number) => Array.from({ length: until - from }, (_, at) => `plant/${from + at}`)
const eventually = <A>(read: () => A) => expect.poll(read, { timeout: 30_000, interval: 200 })

/** The last attempt of a poll can overlap the one before it, so each has its own connection. */
const keysIn = async ({ port }: Broker, topic: string) => {
  const site = new Site(port)
  const { records } = await site.read(topic, 0).finally(() => site.close())
  return Array.from(records.values(), ({ key }) => key)
}

let a: Broker
let b: Broker
let remote: Broker

beforeAll(async () => {
  ;[a, b, remote] = await Promise.all([Broker.start(), Broker.start(), Broker.start()])
}, 90_000)
afterAll(() => Promise.all([a?.remove(), b?.remove(), remote?.remove()]))

const define = async (site: Broker) => {
  const { amqpPort, port } = remote.process
  const connectors = {
    copy: { type: "kafka", url: `kafka://${remote.address}`, remoteTopic: "feed", intoTopic: "copied", group: "both" },
    bridge: { type: "mqtt", url: `mqtt://127.0.0.1:${port}`, subscribe: ["plant/#"], localPrefix: "far/", clientId: "both" },
    shovel: { type: "shovel", from: { url: `amqp://127.0.0.1:${amqpPort}`, queue: "jobs" }, to: { queue: "jobs" } }
  }
  await site.admin("PUT", "amqp/queues/jobs", {})
  for (const [name, options] of Object.entries(connectors)) await site.admin("PUT", `connectors/${name}`, options)
  // A rule that wrote only the unmirrored topic would not wait.
  const actions = [
    { to: "topic", topic: "alerts", key: "${topic}" },
    { to: "mqtt", topic: "pagers" }
  ]
  await site.admin("PUT", "rules/alert", { sql: 'SELECT topic FROM "plant/+"', actions })
}

const feed = async (keys: ReadonlyArray<string>) => {
  await remote.produce("feed", 0, keys)
  for (const key of keys)
    await remote.admin("POST", "amqp/publish", { exchange: "", routingKey: "jobs", payload: btoa(key), properties: {} })
}

const statusOf = async (site: Broker, connector: string) => (await site.admin("GET", `connectors/${connector}`)).status

/** The status names a new rule of the source once the mirror has asked for the positions again. */
const awaitQuestion = async (name: string, source = a, mirror = "a") => {
  await source.admin("PUT", `rules/${name}`, { sql: 'SELECT topic FROM "unused"', actions: [{ to: "mqtt", topic: "nowhere" }] })
  await b.shows(mirror, new RegExp(`rule ${name},`))
}

it("the jobs wait while the first site runs them", { timeout: 120_000 }, async () => {
  await remote.createTopic("feed", 1, { "effectmq.mqtt.filter": "plant/#" })
  await remote.admin("PUT", "amqp/queues/jobs", {})
  await a.createTopic("readings", 1, { "effectmq.mqtt.filter": "plant/#" })
  await a.createTopic("connector.of-a-user")
  await a.produce("readings", 0, ["plant/before-the-rule"])
  await define(a)
  await b.admin("PUT", "mirrors/a", { brokers: [a.address], topics: ["*"], excludedTopics: ["alerts"] })
  await b.shows("a", /connector shovel, which reads another system, is not defined here/)
  for (const topic of ["copied", "connector.of-a-user"]) await caughtUp(a, b, topic)
  await define(b)
  await b.shows("a", /connector bridge must be paused at the source/)
  await eventually(async () => JSON.stringify(await remote.admin("GET", "subscriptions"))).toContain("plant/#")
  await feed(range(0, 5))
  await a.produce("readings", 0, range(0, 5))
  await eventually(async () => (await keysIn(a, "alerts")).slice(-5)).toEqual(range(0, 5))
  for (const name of ["copy", "bridge", "shovel"]) {
    await eventually(() => statusOf(a, name)).toMatchObject({ sent: 5 })
    expect(await statusOf(b, name)).toMatchObject({ waitsForMirror: "a", received: 0, errors: [] })
  }
})

it("after a failover, they continue where the copied results end", { timeout: 120_000 }, async () => {
  // The rule retries its outputs for as long as their topic is missing.
  await a.admin("DELETE", "topics/alerts")
  await a.produce("readings", 0, [...range(5, 10), "plant/not/matched"])
  for (const topic of ["readings", "copied"]) await caughtUp(a, b, topic)
  for (const name of ["first", "second", "third"]) await awaitQuestion(name)
  for (const name of ["bridge", "shovel"]) await a.admin("POST", `connectors/${name}/pause`)
  await eventually(async () => (await remote.admin("GET", "amqp/queues"))[0].consumers).toBe(0)
  await b.admin("POST", "connectors/copy/pause")
  await b.admin("POST", "mirrors/a/failover")
  // The first site commits records to the shared group that the mirror never copies.
  await feed(range(5, 10))
  await eventually(() => remote.committed("both", "feed", 0)).toMatchObject({ committedOffset: 10 })
  await a.process.kill9()
  // The broker may close its idle HTTP connection just as the request is sent.
  await b.insist(() => b.admin("POST", "connectors/copy/resume"))
  await eventually(() => keysIn(b, "copied")).toEqual(range(0, 10))
  await eventually(() => keysIn(b, "alerts")).toEqual(range(5, 10))
  for (const name of ["bridge", "shovel"]) await eventually(() => statusOf(b, name)).toMatchObject({ sent: 5 })
})

it("jobs that are defined again do not take over again", { timeout: 120_000 }, async () => {
  await eventually(() => remote.committed("both", "feed", 0)).toMatchObject({ committedOffset: 10 })
  for (const job of ["rules/alert", "connectors/copy"]) await b.admin("DELETE", job)
  await define(b)
  await feed(range(10, 12))
  await b.produce("readings", 0, range(10, 12))
  await eventually(() => keysIn(b, "copied")).toEqual(range(0, 12))
  await eventually(() => keysIn(b, "alerts")).toEqual(range(5, 12))
})

it("a connector goes back for the dead letters that were not copied, and no further", { timeout: 120_000 }, async () => {
  const target = createServer((_, response) => response.writeHead(422).end()).listen(0, "127.0.0.1")
  onTestFinished(() => void target.close())
  await once(target, "listening")
  const url = `http://127.0.0.1:${(target.address() as AddressInfo).port}/`
  const names = ["covered", "missed"]
  const defineHooks = async (site: Broker) => {
    for (const name of names)
      await site.admin("PUT", `connectors/${name}`, { type: "webhook", url, topic: "hook.in", deadLetterTopic: `hook.${name}` })
    await site.admin("PUT", "connectors/own", { type: "webhook", url, filter: "own/#", deadLetterTopic: "hook.own" })
  }
  await remote.createTopic("hook.in")
  await remote.produce("hook.in", 0, ["before-the-connector"])
  await defineHooks(remote)
  await remote.produce("hook.in", 0, ["first"])
  for (const name of names) await eventually(() => statusOf(remote, name)).toMatchObject({ deadLetters: 1, lag: 0 })
  // The mirror cannot copy into a topic that has other records.
  for (const topic of ["hook.missed", "hook.own"]) {
    await b.createTopic(topic)
    await b.produce(topic, 0, ["local"])
  }
  await b.admin("PUT", "mirrors/remote", { brokers: [remote.address], topics: ["hook.*", "connector.own"] })
  for (const topic of ["hook.in", "hook.covered"]) await caughtUp(remote, b, topic)
  await awaitQuestion("asked", remote, "remote")
  // Without a mirror, this record would be trimmed within a second, which is less than the time between two questions.
  await remote.produce("connector.own", 0, ["own/sent"])
  await eventually(() => statusOf(remote, "own")).toMatchObject({ deadLetters: 1, lag: 0 })
  await awaitQuestion("again", remote, "remote")
  await caughtUp(remote, b, "connector.own")
  await b.admin("POST", "mirrors/remote/failover")
  await defineHooks(b)
  await b.produce("hook.in", 0, ["second"])
  await eventually(() => keysIn(b, "hook.missed")).toEqual(["local", "first", "second"])
  await eventually(() => keysIn(b, "hook.own")).toEqual(["local", "own/sent"])
  await eventually(() => keysIn(b, "hook.covered")).toEqual(["first", "second"])
})
