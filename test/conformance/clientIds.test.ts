/**
 * One client id in a cluster of three processes: it lives once, and finds its session whichever node it comes to.
 */
import { type IClientOptions, type MqttClient, connect } from "mqtt"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { ClusterProcesses } from "../support/ClusterProcesses.js"
import { until } from "../support/Until.js"
import { unique } from "./RawClient.js"

interface Heard {
  readonly client: MqttClient
  readonly present: boolean
  readonly messages: Array<string>
  /** The reason of the broker's DISCONNECT. */
  ended: number | undefined
}

describe("a client id in a cluster", () => {
  let cluster: ClusterProcesses
  const clients: Array<MqttClient> = []
  beforeAll(async () => {
    cluster = await ClusterProcesses.start({ nodes: 3 })
  })
  afterAll(async () => {
    for (const client of clients) await client.endAsync(true)
    await cluster?.remove()
  })

  const come = (nodeId: number, clientId: string, options: IClientOptions = {}): Promise<Heard> =>
    new Promise((resolve, reject) => {
      const url = `mqtt://127.0.0.1:${cluster.node(nodeId).port}`
      const client = connect(url, { clientId, protocolVersion: 5, reconnectPeriod: 0, ...options })
      clients.push(client)
      const messages: Array<string> = []
      client.on("message", (_topic, payload) => messages.push(payload.toString()))
      client.on("error", reject)
      client.on("connect", ({ sessionPresent }) => {
        const heard: Heard = { client, present: sessionPresent, messages, ended: undefined }
        client.on("disconnect", ({ reasonCode }) => {
          heard.ended = reasonCode
        })
        resolve(heard)
      })
    })
  const lasting: IClientOptions = { clean: false, properties: { sessionExpiryInterval: 3600 } }

  it("belongs to who came last, on any node", async () => {
    const clientId = unique("c")
    const first = await come(1, clientId)
    const second = await come(2, clientId)
    await until(() => first.ended === 0x8e, "the first is told that its session was taken over")
    const third = await come(3, clientId)
    await until(() => second.ended === 0x8e, "so is the second")
    expect(third.client.connected).toBe(true)
  })

  it("of many that come at once one stays", async () => {
    const clientId = unique("c")
    const all = await Promise.all(Array.from({ length: 9 }, (_, at) => come(1 + (at % 3), clientId).catch(() => undefined)))
    const connected = () => all.filter((heard) => heard?.client.connected === true)
    await until(() => connected().length <= 1, "no more than one is left")
    expect(connected()).toHaveLength(1)
  })

  it("finds its session, and what it missed, through any node", async () => {
    const clientId = unique("c")
    const topic = unique("t")
    const first = await come(1, clientId, lasting)
    await first.client.subscribeAsync(topic, { qos: 1 })
    await first.client.endAsync()
    const publisher = await come(3, unique("p"))
    await publisher.client.publishAsync(topic, "missed", { qos: 1 })
    const second = await come(2, clientId, lasting)
    expect(second.present).toBe(true)
    await until(() => second.messages.includes("missed"), "it gets what it missed")
    const large = "x".repeat(700_000)
    await publisher.client.publishAsync(topic, large, { qos: 1 })
    await until(() => second.messages.includes(large), "it gets large messages")
    await second.client.publishAsync(topic, `back ${large}`, { qos: 2 })
    await until(() => second.messages.includes(`back ${large}`), "and sends them")
    const third = await come(2, clientId, { clean: true })
    expect(third.present).toBe(false)
    await until(() => second.ended === 0x8e, "a clean start ends the session on its node")
    await third.client.endAsync()
    expect((await come(1, clientId, lasting)).present).toBe(false)
  })

  it("is found by the admin API of every node", async () => {
    const clientId = unique("c")
    const { client } = await come(1, clientId)
    expect((await cluster.call(3, "GET", `sessions/${clientId}`)).body).toMatchObject({ clientId, connected: true })
    const ended = new Promise((resolve) => client.once("close", () => resolve(true)))
    expect((await cluster.call(2, "POST", `sessions/${clientId}/kick`)).status).toBe(204)
    expect(await ended).toBe(true)
    expect((await cluster.call(2, "GET", `sessions/${clientId}`)).status).toBe(404)
  })

  it("keeps its session when its node is lost, and when that node is back", async () => {
    const clientId = unique("c")
    const first = await come(3, clientId, lasting)
    await first.client.endAsync()
    await cluster.node(3).kill9()
    const second = await come(1, clientId, lasting)
    expect(second.present).toBe(true)
    await second.client.subscribeAsync(unique("t"), { qos: 1 })
    await second.client.endAsync()
    await cluster.node(3).start()
    const third = await come(3, clientId, lasting)
    expect(third.present).toBe(true)
    const { body } = await cluster.call(2, "GET", `sessions?prefix=${clientId}`)
    expect((body as { readonly sessions: ReadonlyArray<unknown> }).sessions).toHaveLength(1)
  })
})
