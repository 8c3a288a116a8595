/** What users may have of each other's sessions, and what becomes of a client whose rights change. */
import { Message } from "@effectmq/messaging/messages/Message"
import { intersects } from "@effectmq/security/acl/core/FilterRelation"
import type { RightsChange } from "@effectmq/security/core/RightsChange"
import { guardedAuthorizer } from "@effectmq/security/login/guardedAuthorizer"
import type { RightsLoss } from "@effectmq/security/login/Rights"
import { describe, expect, it } from "vitest"
import { MqttWorld, type WorldOptions } from "./support/MqttWorld.js"
import { payloads } from "./support/payloads.js"

const persistent = { clean: false, properties: { sessionExpiryInterval: 1000 } }

describe("a session belongs to its user", () => {
  const left = async (username: string | undefined) => {
    const world = await MqttWorld.make()
    const first = world.connect("gw1", { ...persistent, ...(username === undefined ? {} : { username }) })
    first.subscribe("secret/#", { qos: 1 })
    return { world, first, publish: () => world.connect("p").publish("secret/1", "for her", { qos: 1, messageId: 1 }) }
  }

  it("so that another user with the client id gets a new one, whether the first is away or not", async () => {
    for (const isAway of [true, false]) {
      const { world, first, publish } = await left("alice")
      if (isAway) first.cut()
      publish()
      const bob = world.connect("gw1", { ...persistent, username: "bob" })
      expect(bob.connack).toMatchObject({ sessionPresent: false, reasonCode: 0 })
      expect(first.closed).toBe(true)
      publish()
      expect(payloads(bob)).toEqual([])
      const ended = world.lines.filter(({ message }) => message.startsWith("ended a session"))
      expect(ended).toMatchObject([{ level: "info", fields: { clientId: "gw1", user: "bob", was: "alice" } }])
      bob.cut()
      expect(world.connect("gw1", persistent).connack).toMatchObject({ sessionPresent: false })
    }
  })

  it("over a crash too, and she gets it back herself", async () => {
    const { world, publish } = await left("alice")
    publish()
    const again = await world.crash()
    const alice = again.connect("gw1", { ...persistent, username: "alice" })
    expect(alice.connack).toMatchObject({ sessionPresent: true })
    expect(payloads(alice)).toEqual(["for her"])
    const third = await again.crash()
    expect(third.connect("gw1", { ...persistent, username: "bob" }).connack).toMatchObject({ sessionPresent: false })
  })

  it("and what nobody in particular left goes on with the first user who comes", async () => {
    const { world, first, publish } = await left(undefined)
    first.cut()
    publish()
    const alice = world.connect("gw1", { ...persistent, username: "alice" })
    expect(alice.connack).toMatchObject({ sessionPresent: true })
    expect(payloads(alice)).toEqual(["for her"])
    expect(world.connect("gw1", { ...persistent, username: "bob" }).connack).toMatchObject({ sessionPresent: false })
  })
})

/** A world whose rights a test changes. */
const ruled = async (mqtt: WorldOptions["mqtt"] = {}) => {
  const denied = new Set<string>()
  const lost = new Map<string, RightsLoss>()
  const may = (topic: string) => ![...denied].some((filter) => intersects(filter, topic))
  const world = await MqttWorld.make({
    mqtt,
    permissions: { publish: may, subscribe: may },
    lossOf: ({ clientId, principal: { user } }) => lost.get(clientId) ?? lost.get(user ?? "")
  })
  return { world, denied, lost }
}

describe("a deny rule", () => {
  it("reaches a connected subscriber, what waits for it, and lets go as the rule does", async () => {
    const { world, denied } = await ruled()
    const alice = world.connect("a", {
      ...persistent,
      username: "alice",
      properties: { sessionExpiryInterval: 1000, receiveMaximum: 2 }
    })
    for (const filter of ["secret/#", "open/#"]) alice.subscribe(filter, { qos: 2 })
    const publisher = world.connect("p")
    let messageId = 0
    const publish = (topic: string) => publisher.publish(topic, topic, { qos: 2, messageId: ++messageId })
    for (const topic of ["secret/1", "open/1", "secret/2", "open/2"]) publish(topic)
    expect(payloads(alice)).toEqual(["secret/1", "open/1"])

    denied.add("secret/#")
    world.rightsChanged()
    expect(alice.take()).toMatchObject([{ cmd: "disconnect", reasonCode: 0x87 }])
    publish("secret/3")
    const back = world.connect("a", { ...persistent, username: "alice" })
    expect(back.connack).toMatchObject({ sessionPresent: true })
    publish("secret/4")
    // The identifier of what an earlier connection took at QoS 2 is let go.
    const packets = back.take()
    expect(packets.map(({ cmd, topic }) => topic ?? cmd)).toEqual(["open/1", "pubrel", "open/2"])
    expect(back.publish("secret/1", "x", { qos: 1, messageId: 1 })).toMatchObject([{ cmd: "puback", reasonCode: 0x87 }])

    denied.clear()
    world.rightsChanged()
    publish("secret/5")
    expect(payloads(back)).toEqual(["secret/5"])
  })

  it("leaves its subscriptions to a persistent session over a crash", async () => {
    const { world, denied } = await ruled()
    world.connect("a", persistent).subscribe("secret/#", { qos: 1 })
    denied.add("secret/#")
    world.rightsChanged()
    expect(payloads(world.connect("a", persistent))).toEqual([])
    const again = await world.crash()
    again.connect("p").publish("secret/1", "x", { qos: 1, messageId: 1 })
    expect(payloads(again.connect("a", persistent))).toEqual([])
    denied.clear()
    again.rightsChanged({ clientId: "a" })
    const third = await again.crash()
    third.connect("p").publish("secret/2", "y", { qos: 1, messageId: 1 })
    expect(payloads(third.connect("a", persistent))).toEqual(["y"])
  })

  it("takes the place in a shared group, and gives it back", async () => {
    const { world, denied } = await ruled()
    const member = world.connect("a", persistent)
    member.subscribe("$share/g/secret/#", { qos: 1 })
    denied.add("secret/#")
    world.rightsChanged()
    const back = world.connect("a", persistent)
    const publisher = world.connect("p")
    publisher.publish("secret/1", "x")
    expect(payloads(back)).toEqual([])
    denied.clear()
    world.rightsChanged()
    const open = world.connect("b")
    open.subscribe("$share/g/secret/#", { qos: 1 })
    for (const messageId of [1, 2]) world.connect("q").publish("secret/2", "y", { qos: 1, messageId })
    expect([payloads(back), payloads(open)]).toEqual([["y"], ["y"]])
    expect(back.ask({ cmd: "unsubscribe", messageId: 1, unsubscriptions: ["$share/g/secret/#"] })).toMatchObject([
      { granted: [0] }
    ])
  })

  it("spares what the broker gives to everybody, and holds back a will", async () => {
    const given = { filter: "news/%c", qos: 1, noLocal: false, retainAsPublished: false, retainHandling: 0 } as const
    const { world, denied } = await ruled({ automaticSubscriptions: [given] })
    const watcher = world.connect("watcher")
    watcher.subscribe("gone", { qos: 1 })
    const will = { topic: "gone", payload: Buffer.from("a"), qos: 1 as const, retain: false }
    const client = world.connect("a", { ...persistent, will })
    denied.add("news/#")
    world.rightsChanged()
    expect(client.closed).toBe(false)
    denied.add("gone")
    client.cut()
    world.settle()
    expect(payloads(watcher)).toEqual([])
  })
})

describe("who may not stay", () => {
  it("is disconnected by the protocol's own code, and its session ends where nobody can come back to it", async () => {
    const { world, lost } = await ruled()
    const { registry } = world.tenant
    const left = (username: string, loss: RightsLoss, change: Partial<RightsChange>, isAway: boolean) => {
      const client = world.connect("c", { ...persistent, username })
      if (isAway) client.cut()
      lost.set(username, loss)
      world.rightsChanged(change)
      lost.clear()
      const [packet] = client.take()
      const isThere = registry.get("c") !== undefined
      registry.delete("c")
      return [packet?.["reasonCode"], isThere]
    }
    const always: RightsLoss = { reason: "banned", untilMs: undefined }
    const until: RightsLoss = { reason: "banned", untilMs: 1 }
    const ended: RightsLoss = { reason: "login-ended" }
    expect(left("anna", always, {}, false)).toEqual([0x98, false])
    expect(left("anna", always, {}, true)).toEqual([undefined, false])
    expect(left("anna", until, { clientId: "c" }, false)).toEqual([0x98, true])
    expect(left("anna", until, { clientId: "c" }, true)).toEqual([undefined, true])
    expect(left("anna", ended, { user: "anna" }, false)).toEqual([0x87, false])
    expect(left("anna", ended, {}, true)).toEqual([undefined, true])
    expect(left("anna", { reason: "tenant-deleted" }, {}, true)).toEqual([undefined, false])
    expect(left("anna", ended, { user: "bob" }, false)).toEqual([undefined, true])
  })

  it("is refused if the login ends while the client waits to take over a session", async () => {
    const { world, lost } = await ruled()
    const first = world.connect("c", { username: "bob" })
    const second = world.client(5)
    second.send({ cmd: "connect", clientId: "c", username: "anna" })
    lost.set("anna", { reason: "login-ended" })
    world.rightsChanged({ user: "anna" })
    expect(second.take()).toMatchObject([{ cmd: "connack", reasonCode: 0x87 }])
    expect(first.closed).toBe(false)
  })

  it("is found among many, and nobody else is", async () => {
    const { world, lost } = await ruled()
    const clients = Array.from({ length: 300 }, (_, at) => world.connect(`c${at}`, { username: `u${at % 3}` }))
    lost.set("u1", { reason: "login-ended" })
    world.rightsChanged({ user: "u1" })
    expect(clients.filter(({ closed }) => closed).length).toBe(100)
    expect(world.tenant.registry.connectedCount).toBe(200)
  })
})

describe("rights that ended while nobody looked", () => {
  const will = { topic: "w", payload: Buffer.from("gone"), qos: 1, retain: false } as const

  it("hold back the will of a clean session whose broker died, and a message that was delayed", async () => {
    const denied = new Set<string>()
    const permissions = { publish: (topic: string) => !denied.has(topic), subscribe: () => true }
    for (const names of [[], ["later"], ["w"]]) {
      denied.clear()
      const world = await MqttWorld.make({ permissions })
      world.connect("reader", persistent).subscribe("#", { qos: 1 })
      world.connect("client", { username: "alice", will })
      world.connect("other", { username: "alice" }).publish("$delayed/5/later", "x", { qos: 1, messageId: 1 })
      const scheduling = { user: "alice", receivedAtMs: world.time.nowMs() }
      expect(world.tenant.space.delayed.list()[0]?.scheduling).toEqual(scheduling)
      for (const name of names) denied.add(name)
      const again = await world.crash()
      expect(again.tenant.space.delayed.list()[0]?.scheduling).toEqual(scheduling)
      again.advance(10_000)
      again.settle()
      const reader = again.connect("reader", persistent)
      again.settle()
      expect(payloads(reader).sort()).toEqual(["gone", "x"].filter((_, index) => !denied.has(["w", "later"][index] as string)))
    }
  })

  it("end the sessions of a user who was deleted while the broker was down", async () => {
    const { world, lost } = await ruled()
    for (const username of ["alice", "bob"]) world.connect(username, { ...persistent, username }).subscribe("a", { qos: 1 })
    lost.set("alice", { reason: "login-ended" })
    const again = await world.crash()
    again.restarted()
    expect([...again.tenant.registry.values()].map(({ clientId }) => clientId)).toEqual(["bob"])
  })

  it("are told where a client publishes in vain", async () => {
    const { world, denied } = await ruled()
    denied.add("secret/#")
    const client = world.connect("a", { username: "alice" })
    for (const qos of [0, 1] as const) client.publish("secret/1", "x", { qos, ...(qos === 0 ? {} : { messageId: 1 }) })
    expect(world.tenant.registry.get("a")?.refusedCount).toBe(2)
    const told = world.lines.filter(({ message }) => message === "publish refused")
    expect(told[0]?.fields).toMatchObject({ clientId: "a", topic: "secret/1", reason: "0x87" })
  })
})

describe("a subscription that is allowed in part", () => {
  const partly = () => {
    const isOpen = (topic: string) => topic.startsWith("open/")
    const permissions = { publish: () => true, subscribe: isOpen, subscribesInPart: (filter: string) => filter === "#" }
    return MqttWorld.make({ permissions })
  }

  it.each([0, 1, 2] as const)("gets only the readable retained and live messages of QoS %i", async (qos) => {
    const world = await partly()
    const publisher = world.connect("p")
    let messageId = 0
    const publish = (topic: string, retain: boolean) => publisher.publish(topic, topic, { qos, retain, messageId: ++messageId })
    for (const topic of ["secret/kept", "open/kept"]) publish(topic, true)
    const reader = world.connect("r")
    expect(reader.subscribe("#", { qos }).map(({ cmd, topic }) => topic ?? cmd)).toEqual(["suback", "open/kept"])
    for (const topic of ["secret/live", "open/live"]) publish(topic, false)
    expect(payloads(reader)).toEqual(["open/live"])
  })

  it("gets only the readable messages that have waited for it, also after a crash", async () => {
    const world = await partly()
    const reader = world.connect("r", persistent)
    reader.subscribe("#", { qos: 1 })
    reader.cut()
    const publisher = world.connect("p")
    for (const [at, topic] of ["secret/1", "open/1", "secret/2"].entries())
      publisher.publish(topic, topic, { qos: 1, messageId: at + 1 })
    expect(payloads((await world.crash()).connect("r", persistent))).toEqual(["open/1"])
  })

  describe.each([
    { rights: "in part", make: partly, wanted: "open/a.b" },
    { rights: "in full", make: () => MqttWorld.make(), wanted: "open.a/b" }
  ])("gets the first readable spelling of a routing key, with rights $rights", ({ make, wanted }) => {
    const topics = ["open.a/b", "open/a.b", "open/a/b"]

    it.each([
      { qos: 0, state: "online" },
      { qos: 1, state: "online" },
      { qos: 1, state: "offline" },
      { qos: 1, state: "crashed" }
    ] as const)("at QoS $qos, $state", async ({ qos, state }) => {
      const world = await make()
      const reader = world.connect("r", persistent)
      reader.subscribe("#", { qos })
      if (state !== "online") reader.cut()
      for (const [at, topic] of topics.entries()) {
        const properties = at === 0 ? undefined : { earlierTopics: topics.slice(0, at) }
        const bytes = Buffer.from(topic)
        world.tenant.space.publish(
          new Message(topic, bytes, 0, bytes.length, qos, false, properties, 0, 0, "exchange", undefined)
        )
      }
      world.settle()
      const later = state === "crashed" ? await world.crash() : world
      expect(payloads(state === "online" ? reader : later.connect("r", persistent))).toEqual([wanted])
    })
  })

  it("is refused if it is shared", async () => {
    expect((await partly()).connect("r").subscribe("$share/g/#")).toMatchObject([{ granted: [0x87] }])
  })
})

it("while a user's own authorizer fails, nothing is acknowledged and no waiting message is lost", async () => {
  let isLocked = false
  const may = () => {
    if (isLocked) throw new Error("the database is locked")
    return true
  }
  const authorizer = guardedAuthorizer({ permissions: () => ({ publish: may, subscribe: may }) }, () => {})
  const principal = { tenant: "default", user: undefined, superuser: false }
  const world = await MqttWorld.make({ permissions: authorizer.permissions({ principal, clientId: "", address: "" }) })
  const reader = world.connect("r", persistent)
  reader.subscribe("a/#", { qos: 1 })
  reader.cut()
  const publisher = world.connect("p")
  publisher.publish("a/1", "waits", { qos: 1, messageId: 1 })
  isLocked = true
  expect(publisher.publish("a/2", "refused", { qos: 1, messageId: 2 })).toMatchObject([{ cmd: "disconnect", reasonCode: 0x89 }])
  expect(world.connect("r", persistent).closed).toBe(true)
  isLocked = false
  expect(payloads(world.connect("r", persistent))).toEqual(["waits"])
})
