/**
 * The cases of the benchmark `size` for a fleet of MQTT devices: their sessions, messages, users and rules.
 */
import assert from "node:assert/strict"
import { pooled, range, until } from "../scale/tasks.mjs"
import { MqttClient } from "./MqttClient.mjs"
import { slices } from "./Run.mjs"

const withClient = async (run, clientId, options, use) => {
  const client = await MqttClient.open(run, clientId, options)
  try {
    return await use(client)
  } finally {
    await client.close()
  }
}

const publishMany = (run, count, topicOf, isRetained) =>
  withClient(run, "publisher", {}, async (client) => {
    for (const slice of slices(count, 1000)) await client.publish(slice.map(topicOf), isRetained)
  })

const receive = (client, count, secondsMax) => until(`${count} messages`, () => client.received >= count, secondsMax)

const sessions = async (run, count) => {
  const topicOf = (at) => `devices/${at}/commands`
  const visit = (index, use) => withClient(run, `device-${index}`, { clean: false, index }, use)
  await run.step("each connects, subscribes and leaves", () =>
    pooled(count, 200, (at) => visit(at, (client) => client.subscribe(topicOf(at))))
  )
  await run.memory("filled", count)
  await run.idle()
  await run.step("one message to each", () => publishMany(run, count, topicOf))
  await run.memory("with messages", count)
  await run.read("/metrics", "/sessions", "/sessions?order=traffic&limit=50", "/subscriptions", "/backlog", "/status")
  await run.crash(() => visit(0, (client) => assert(client.isSessionPresent)))
  const returning = Math.min(count - 1, 1000)
  await run.step(`${returning} devices return`, () =>
    pooled(returning, 50, (at) => visit(count - 1 - at, (client) => receive(client, 1)))
  )
}

const retained = async (run, count) => {
  const read = (filter, expected, secondsMax) =>
    withClient(run, `reader-${filter}`, {}, async (client) => {
      await client.subscribe(filter, 0)
      await receive(client, expected, secondsMax)
    })
  await run.step("publish", () => publishMany(run, count, (at) => `devices/${at}/state`, true))
  await run.memory("filled", count)
  await run.idle()
  await run.step("subscribe to one, 100 times", () => pooled(Math.min(count, 100), 10, (at) => read(`devices/${at}/#`, 1)))
  await run.step("subscribe to all", () => read("devices/+/state", count))
  await run.read("/metrics", "/retained", "/retained?limit=50&filter=devices/%2B/state", "/status")
  await run.crash(() => read(`devices/${count - 1}/state`, 1, 5))
  await run.memory("restarted", count)
}

const straggler = async (run, count) => {
  const durable = { clean: false }
  await withClient(run, "away", durable, (client) => client.subscribe("rare/#"))
  await publishMany(run, 1, () => "rare/first")
  await run.step("messages for another session", () =>
    withClient(run, "busy", durable, async (client) => {
      await client.subscribe("busy/#")
      for (let sent = 0; sent < count; sent += 50_000) {
        await publishMany(run, Math.min(50_000, count - sent), (at) => `busy/${at % 1000}`)
        await receive(client, Math.min(count, sent + 50_000))
      }
    })
  )
  await publishMany(run, 1, () => "rare/last")
  await run.memory("delivered", count)
  await run.idle()
  await run.crash(() => withClient(run, "other", {}, () => {}))
  await run.step("the session returns", () => withClient(run, "away", durable, (client) => receive(client, 2)))
}

const delayed = async (run, count) => {
  await run.step("publish", () => publishMany(run, count, (at) => `$delayed/${3600 + (at % 3600)}/devices/${at}/wake`))
  await run.memory("filled", count)
  await run.idle()
  await run.read("/metrics", "/delayed", "/delayed?limit=50")
  await run.crash(async () => assert((await run.api("GET", "/delayed?limit=1")).messages.length > 0))
  await run.memory("restarted", count)
}

const users = async (run, count) => {
  const add = (names) => run.api("POST", "/devices", { names })
  // The limit of users must leave room for the 50 that come later.
  const lists = slices(Math.max(1, count - 50), 5000)
  await run.step("create", () => pooled(lists.length, 1, (list) => add(lists[list].map((at) => `device-${at}`))))
  await run.memory("filled", count)
  await run.idle()
  await run.step("add one, 50 times", () => pooled(50, 1, (at) => add([`more-${at}`])))
  await run.step("delete one, 50 times", () => pooled(50, 1, (at) => run.api("DELETE", `/users/more-${at}`)))
  await run.read("/metrics", "/users", "/users?limit=50", "/amqp-users")
  await run.crash(() => run.api("GET", "/users/device-0"))
}

const acl = async (run, count) => {
  const put = (at) =>
    run.api("PUT", `/acl/rules/rule-${at}`, {
      effect: "allow",
      action: "publish",
      filter: `devices/${at}/#`,
      who: { clientId: `device-${at}` }
    })
  await run.api("PUT", "/acl/default", { effect: "deny" })
  await run.step("add", () => pooled(count, 50, put))
  await run.memory("filled", count)
  const indexes = range(Math.min(count, 100))
  const clients = await Promise.all(indexes.map((index) => MqttClient.open(run, `device-${index}`, { index })))
  await run.step("change a rule, 200 times", () => pooled(200, 1, () => put(count - 1)))
  await run.step("change a rule and let 100 clients publish, 50 times", () =>
    pooled(50, 1, () => put(count - 1).then(() => Promise.all(indexes.map((at) => clients[at].publish([`devices/${at}/state`])))))
  )
  await Promise.all(clients.map((client) => client.close()))
  await run.read("/acl")
  await run.crash(async () => assert.equal((await run.api("GET", "/acl")).rules.length, count))
}

export const mqttCases = {
  sessions: { size: 1_000_000, objects: "offline sessions", run: sessions },
  retained: { size: 1_000_000, objects: "retained messages", run: retained },
  straggler: { size: 5_000_000, objects: "messages that pass an offline session", run: straggler },
  delayed: { size: 1_000_000, objects: "delayed messages", run: delayed },
  users: { size: 100_000, objects: "users", run: users },
  acl: { size: 100_000, objects: "ACL rules", run: acl }
}
