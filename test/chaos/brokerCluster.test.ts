/**
 * Three nodes with clients on all of them, and load of QoS 1 and 2 between them, while one after the other is killed (`kill -9`), is not
 * heard (a one-way cut) or stands still (SIGSTOP) until the others go on without it. Persistent subscribers get all that was acknowledged.
 *
 * EFFECTMQ_CHAOS_ROUNDS: how many faults (3). EFFECTMQ_CHAOS_SEED: repeats their order.
 */
import { afterEach, describe, expect, it } from "vitest"
import { ClusterProcesses } from "../support/ClusterProcesses.js"
import { sized } from "../support/Full.js"
import { SessionClient } from "../support/SessionClient.js"
import { until } from "../support/Until.js"
import { Ledger } from "./Ledger.js"
import { Publisher } from "./Publisher.js"
import { randomFrom } from "./Random.js"

const rounds = Number(process.env.EFFECTMQ_CHAOS_ROUNDS ?? sized({ test: 3, full: 16 }))
const seed = Number(process.env.EFFECTMQ_CHAOS_SEED ?? Date.now() % 1_000_000)
const topicCount = 8

describe("clients on three nodes", () => {
  let cluster: ClusterProcesses | undefined
  const clients: Array<SessionClient> = []

  afterEach(async () => {
    for (const client of clients.splice(0)) client.vanish()
    await cluster?.remove()
    cluster = undefined
  })

  it(`lose nothing that was acknowledged in ${rounds} faults (seed ${seed})`, {
    timeout: 120_000 + rounds * 40_000
  }, async () => {
    const random = randomFrom(seed)
    const nodes = await ClusterProcesses.start({ nodes: 3, settings: { "mqtt.session.queueMax": 10_000_000 } })
    cluster = nodes
    const open = async (nodeId: number, clientId: string) => {
      const client = new SessionClient({ port: nodes.node(nodeId).port, clientId })
      clients.push(client)
      await until(() => client.connected, `${clientId} is connected`)
      return client
    }
    const subscribers = [
      { name: "QoS 2 on node 1", qos: 2, client: await open(1, "exact-1") },
      { name: "QoS 2 on node 2", qos: 2, client: await open(2, "exact-2") },
      { name: "QoS 1 on node 3", qos: 1, client: await open(3, "at-least-3") }
    ] as const
    for (const { client, qos } of subscribers) expect(await client.subscribe("load/#", qos)).toBe(qos)

    const ledger = new Ledger()
    const topicOf = (number: number) => `load/${number % topicCount}`
    const publishers = await Promise.all(
      nodes.nodeIds.map(async (nodeId) => {
        const client = await open(nodeId, `publisher-${nodeId}`)
        return new Publisher(client, `from-${nodeId}`, nodeId === 1 ? 1 : 2, ledger, topicOf)
      })
    )
    const goesOn = async (what: string) => {
      const enough = ledger.acknowledged.size + 100 + random(1000)
      await until(
        () => ledger.acknowledged.size >= enough,
        () => `${what}: ${enough} acknowledged; there are ${ledger.acknowledged.size}`,
        60_000
      )
    }
    for (let round = 0; round < rounds; round++) {
      const nodeId = 1 + ((round + seed) % 3)
      const node = nodes.node(nodeId)
      await goesOn("before the fault")
      if (round % 3 === 2) {
        node.pause()
        await goesOn(`while node ${nodeId} stands still`)
        node.resume()
      } else if (round % 3 === 1) {
        const others = nodes.nodeIds.filter((other) => other !== nodeId)
        for (const other of others) nodes.links.cut(nodeId, other, "silent")
        const isFenced = async () =>
          (await nodes.status(others[0] as number))?.nodes.find((one) => one.nodeId === nodeId)?.fenced === true
        await until(isFenced, `node ${nodeId} is fenced`, 60_000)
        await goesOn(`while node ${nodeId} is not heard`)
        nodes.links.heal()
      } else {
        await node.kill9()
        await goesOn(`without node ${nodeId}`)
        await node.start()
      }
    }
    await goesOn("after all")
    await Promise.all(publishers.map((publisher) => publisher.stop()))
    const served = () => subscribers.every(({ client }) => ledger.isServed(client.received))
    await until(served, "all is delivered", 60_000).catch(() => undefined)
    // The clients of a shard group that changes its node are disconnected, and asked to retry until it is served.
    // A DISCONNECT has no code for "server unavailable", and carries 128 instead.
    const isOfFailover = (fault: string) => /(disconnected by the broker with (128|139)|refused with 136)$/.test(fault)
    expect([
      ...subscribers.flatMap(({ name, client, qos }) => ledger.faults(name, client.received, qos)),
      ...new Set(clients.flatMap((client) => client.faults.filter((fault) => !isOfFailover(fault))))
    ]).toEqual([])
    expect(publishers.reduce((sum, { rejected }) => sum + rejected, 0)).toBe(0)
  })
})
