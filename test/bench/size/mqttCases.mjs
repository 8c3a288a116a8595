/**
 * The cases of the benchmark `size` for a fleet of MQTT devices: their sessions, messages, users and rules.
 */
import assert from "node:assert/strict"
import { fileURLToPath } from "node:url"
import { connectionsPossible } from "@effectmq/server/settings/ConnectionRoom"
import { openFilesMax } from "@effectmq/storage/disk/OpenFiles"
import { sleep } from "../processes.mjs"
import { pooled, range, until } from "../scale/tasks.mjs"
import { MqttClient } from "./MqttClient.mjs"
import { openDashboard } from "./openDashboard.mjs"
import { retried, slices } from "./Run.mjs"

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

/** A million requests through sockets would take most of the run. */
const withFleet = { program: fileURLToPath(new URL("firstWithFleet.mjs", import.meta.url)) }

/** Lets the devices `from` to `until` act over the in-memory network. See fleetNode.mjs. */
const inMemory = async (run, action, from, until) => {
  const failures = await run.cluster.probe("fleet", { action, from, until, nodeCount: run.cluster.size })
  for (const failure of failures) assert.equal(failure, null)
}

const loadAccounts = (run, kind, count) =>
  run.step("load in bulk", async () => {
    for (const failure of await run.cluster.probe("accounts", { count, kind })) assert.equal(failure, null)
  })

/** Kills the leader of the metadata. Service has returned when the metadata take a change again, and `check` passes. */
const crashLeader = async (run, check) => {
  const leaderId = await retried(async () => {
    const { leaderId } = await run.api("GET", "/cluster")
    assert(leaderId > 0, "the metadata have no leader")
    return leaderId
  }, 30)
  await run.crash(() => run.api("PUT", "/acl/default", { effect: "deny" }).then(check), leaderId)
}

const devices = async (run, count) => {
  const socketCount = Math.min(count, connectionsPossible(openFilesMax()) - 100, 100_000)
  const sockets = []
  run.closers.push(() => {
    for (const client of sockets) client?.socket.destroy()
  })
  const open = (index) => MqttClient.open(run, `device-${index}`, { clean: false, index, keepAliveSeconds: 3600 })
  const all = (name, action, overSocket) =>
    run.step(name, async () => {
      await pooled(socketCount, 50, overSocket)
      await inMemory(run, action, socketCount, count)
      return `${socketCount} sockets, ${count - socketCount} in memory`
    })
  await all("all connect and subscribe", "connect", async (at) => {
    sockets[at] = await open(at)
    await sockets[at].subscribe(`devices/${at}/commands`)
  })
  await all("each publishes a retained message", "publish", (at) => sockets[at].publish([`devices/${at}/state`], true))
  await run.memory("connected", count)
  await run.settleAndIdle()
  await all("all reconnect", "reconnect", async (at) => {
    sockets[at].socket.destroy()
    sockets[at] = await open(at)
    assert(sockets[at].isSessionPresent)
  })
  await run.read("/metrics", "/sessions?order=traffic&limit=50", "/status")
  await openDashboard(run)
  await run.crash(() =>
    withClient(run, `device-${count - 1}`, { clean: false }, async (client) => {
      assert(client.isSessionPresent)
      await client.subscribe(`devices/${count - 1}/state`, 0)
      await receive(client, 1, 5)
    })
  )
}

const stallMs = 4000

/** All devices act while the disks stall, so a single write ends the wait of thousands. */
const storm = async (run, count) => {
  const clients = []
  run.closers.push(() => {
    for (const client of clients) client?.socket.destroy()
  })
  const whileStalled = (name, act) =>
    run.step(name, async () => {
      await run.cluster.probe("stallDisk", stallMs)
      await Promise.all([sleep(stallMs), ...range(count).map((at) => sleep((0.5 * stallMs * at) / count).then(() => act(at)))])
    })
  await withClient(run, "first", { clean: false }, (client) => client.subscribe("first"))
  await whileStalled("all connect", async (index) => {
    clients[index] = await MqttClient.open(run, `device-${index}`, { clean: false, index })
  })
  await whileStalled("all subscribe", (at) => clients[at].subscribe(commandTopicOf(at)))
  await whileStalled("each publishes a retained message", (at) => clients[at].publish([`devices/${at}/state`], true))
  await whileStalled("each publishes to another", (at) => clients[at].publish([commandTopicOf((at + 1) % count)]))
  await until("all messages", () => clients.every(({ received }) => received === 1))
}

const commandTopicOf = (index) => `devices/${index}/commands`

const visitsPerRequest = 250_000

/** One request for all would exceed the probe's timeout on a busy machine. */
const inParts = async (run, action, count) => {
  for (let from = 0; from < count; from += visitsPerRequest)
    await inMemory(run, action, from, Math.min(count, from + visitsPerRequest))
}

/** Twelve sessions are spread over the nodes, so some of them were on the node that is killed. */
const someSessionsArePresent = (visit, count) =>
  Promise.all(range(Math.min(count - 1, 12)).map((at) => visit(at, (client) => assert(client.isSessionPresent))))

/** Kills a node while a client keeps publishing to sessions that are restored late. They must hold every acknowledged message afterwards. */
const crashWhilePublishing = async (run, visit, count, queuedBefore) => {
  const firstIndex = Math.floor(0.8 * count)
  const indexes = range(Math.min(12, count - 1 - firstIndex)).map((at) => firstIndex + at)
  let acknowledgedCount = 0
  let isOver = false
  const publishRound = () => withClient(run, "commands", {}, (client) => client.publish(indexes.map(commandTopicOf)))
  const publishing = (async () => {
    for (; !isOver; await sleep(500))
      acknowledgedCount += await publishRound()
        .then(() => 1)
        .catch(() => 0)
  })()
  await run.crash(() => someSessionsArePresent(visit, count)).finally(() => (isOver = true))
  await publishing
  await run.step("messages from the outage have arrived", async () => {
    for (const index of indexes) {
      const queuedOf = async () => (await run.api("GET", `/sessions/device-${index}`)).queued - queuedBefore
      await retried(async () => assert((await queuedOf()) >= acknowledgedCount, `device-${index} has lost messages`), 60)
    }
    return `${acknowledgedCount} for each of ${indexes.length} sessions`
  })
}

const sessions = async (run, count) => {
  const visit = (index, use) => withClient(run, `device-${index}`, { clean: false, index }, use)
  await run.step("each connects, subscribes and leaves", () => inParts(run, "visit", count))
  await run.memory("filled", count)
  await run.settleAndIdle()
  await run.step("one message to each", () => publishMany(run, count, commandTopicOf))
  await run.memory("with messages", count)
  await run.settleAndIdle("idle, with messages")
  await run.read("/metrics", "/sessions?contains=99&limit=50", "/subscriptions?contains=none", "/backlog", "/status")
  await openDashboard(run)
  await crashWhilePublishing(run, visit, count, 1)
  const last = `device-${count - 1}`
  await run.step("the backlog is counted", () =>
    retried(async () => assert.equal((await run.api("GET", `/sessions/${last}`)).queued, 1), 60)
  )
  const returning = Math.min(count - 1, 1000)
  await run.step(`${returning} devices return`, () =>
    pooled(returning, 50, (at) => visit(count - 1 - at, (client) => receive(client, 1)))
  )
  await run.memory("restarted", count)
}

/** All sessions subscribe to one topic. Some messages are published one by one, and some together. */
const broadcast = async (run, count) => {
  const visit = (index, use) => withClient(run, `device-${index}`, { clean: false, index }, use)
  await run.step("each connects, subscribes and leaves", () => inParts(run, "visitWithBroadcast", count))
  await run.memory("filled", count)
  await run.step("10 messages to all, one by one", () => pooled(10, 1, () => publishMany(run, 1, () => "all")))
  await run.step("50 messages to all at once", () => publishMany(run, 50, () => "all"))
  await run.settleAndIdle()
  await run.read("/subscribers?topic=all", "/backlog")
  const connected = []
  const receiveAll = (total) => until(`${total} messages`, () => connected.every(({ received }) => received === total))
  await run.step("a hundredth of the devices return and stay", async () => {
    await pooled(Math.ceil(count / 100), 50, async (index) => {
      connected.push(await MqttClient.open(run, `device-${index}`, { clean: false, index, keepAliveSeconds: 3600 }))
    })
    await receiveAll(60)
  })
  await run.step("10 more messages to all", () => publishMany(run, 10, () => "all").then(() => receiveAll(70)))
  await Promise.all(connected.map((client) => client.close()))
  await crashWhilePublishing(run, visit, count, 70)
  await run.step("the backlog is counted", () =>
    retried(async () => assert.equal((await run.api("GET", `/sessions/device-${count - 1}`)).queued, 70), 60)
  )
  const returning = Math.floor(Math.min(count / 2, 1000))
  await run.step(`${returning} devices return after the restart`, () =>
    pooled(returning, 50, (at) => visit(count - 1 - at, (client) => receive(client, 70)))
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
  await run.settleAndIdle()
  await run.step("subscribe to one, 100 times", () => pooled(Math.min(count, 100), 10, (at) => read(`devices/${at}/#`, 1)))
  await run.step("subscribe to all", () => read("devices/+/state", count))
  await run.read("/metrics", "/retained", "/retained?limit=50&filter=devices/%2B/none", "/status")
  await openDashboard(run)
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
  await run.settleAndIdle()
  await run.crash(() => withClient(run, "other", {}, () => {}))
  await run.step("the session returns", () => withClient(run, "away", durable, (client) => receive(client, 2)))
}

const delayed = async (run, count) => {
  await run.step("publish", () => publishMany(run, count, (at) => `$delayed/${3600 + (at % 3600)}/devices/${at}/wake`))
  await run.memory("filled", count)
  await run.settleAndIdle()
  await run.read("/metrics", "/delayed", "/delayed?limit=50")
  await openDashboard(run)
  await run.crash(async () => assert((await run.api("GET", "/delayed?limit=1")).messages.length > 0))
  await run.memory("restarted", count)
}

const users = async (run, count) => {
  const add = (names) => run.api("POST", "/devices", { names })
  const [{ name, secret }] = (await add(["first"])).devices
  // The limit of users must leave room for the 51 others.
  await loadAccounts(run, "users", Math.max(1, count - 51))
  // A snapshot of the metadata that is still being written would add to the memory.
  await run.settleAndIdle()
  await run.memory("filled", count)
  await run.step("add one, 50 times", () => pooled(50, 1, (at) => add([`more-${at}`])))
  await run.step("delete one, 50 times", () => pooled(50, 1, (at) => run.api("DELETE", `/users/more-${at}`)))
  await run.step("log in, 500 times", () =>
    pooled(500, 10, (at) => withClient(run, `c${at}`, { login: [name, secret] }, () => {}))
  )
  await run.read("/metrics", "/cluster", "/users", "/users?limit=50", "/amqp-users")
  await openDashboard(run)
  await crashLeader(run, () => run.api("GET", "/users/device-0"))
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
  await loadAccounts(run, "rules", count)
  await run.memory("filled", count)
  await run.settleAndIdle()
  const indexes = range(Math.min(count, 100))
  const clients = await Promise.all(indexes.map((index) => MqttClient.open(run, `device-${index}`, { index })))
  await run.step("change a rule, 200 times", () => pooled(200, 1, () => put(count - 1)))
  await run.step("change a rule and let 100 clients publish, 50 times", () =>
    pooled(50, 1, () => put(count - 1).then(() => Promise.all(indexes.map((at) => clients[at].publish([`devices/${at}/state`])))))
  )
  await Promise.all(clients.map((client) => client.close()))
  await run.read("/acl")
  await openDashboard(run)
  await crashLeader(run, async () => assert.equal((await run.api("GET", "/acl")).rules.length, count))
}

export const mqttCases = {
  sessions: { size: 1_000_000, objects: "offline sessions", run: sessions, launch: withFleet },
  broadcast: { size: 1_000_000, objects: "offline sessions that subscribe to one topic", run: broadcast, launch: withFleet },
  devices: { size: 1_000_000, objects: "connected devices", run: devices, launch: withFleet },
  storm: { size: 10_000, objects: "devices that wait for a stalled disk", run: storm },
  retained: { size: 1_000_000, objects: "retained messages", run: retained },
  straggler: { size: 5_000_000, objects: "messages that pass an offline session", run: straggler },
  delayed: { size: 1_000_000, objects: "delayed messages", run: delayed },
  users: { size: 1_000_000, objects: "users", run: users, launch: withFleet },
  acl: { size: 100_000, objects: "ACL rules", run: acl, launch: withFleet }
}
