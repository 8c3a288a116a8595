/**
 * The ways in which clients of the admin API make a broker hold memory. They stay below `admin.connectionsMax`, which the probes share.
 */
import { request } from "node:http"
import { connect as connectTls, type TLSSocket } from "node:tls"
import { expect } from "vitest"
import { type Cause, destroying, range, unreadResponses, written } from "./Cause.js"
import { hasMoreThan, produceFlood } from "./kafkaCauses.js"

const longHead = Buffer.from(`GET /api/v1/clients/${"x".repeat(250_000)}`)

export const unfinishedHeaders: Cause = async (world) => {
  const sockets = range(480).map(() => world.socket(world.nodes[0].adminPort).resume())
  await Promise.all(sockets.map((socket) => written(socket, longHead)))
  await world.hasReadInput()
  return destroying(sockets)
}

export const unfinishedHeadersOverTls: Cause = async (world) => {
  const sockets = range(480).map(() => connectTls({ socket: world.socket(world.adminTlsPorts[0]), rejectUnauthorized: false }))
  const sent = (socket: TLSSocket) =>
    new Promise((resolve) => socket.on("error", resolve).on("close", resolve).resume().write(longHead, resolve))
  await Promise.all(sockets.map(sent))
  await world.hasReadInput()
  return destroying(sockets)
}

export const unfinishedBodies: Cause = async (world) => {
  const [topic, [{ adminHeaders, adminUrl }]] = [world.newName(), world.nodes]
  const record = { payload: "x".repeat(1_000_000) }
  await world.admin("PUT", `topics/${topic}`, { partitions: 1 })
  await world.admin("POST", `records/${topic}`, record)
  const body = Buffer.from(JSON.stringify(record))
  const headers = { ...adminHeaders, "content-type": "application/json", "content-length": body.length }
  const finishers: Array<() => Promise<number | undefined>> = []
  await world.repeat(20, 450, async () => {
    const post = request(`${adminUrl}/api/v1/records/${topic}`, { method: "POST", headers, agent: false })
    world.onStop(() => post.destroy())
    const status = new Promise<number | undefined>((resolve) => {
      post.on("response", (response) => resolve(response.resume().statusCode)).on("error", () => resolve(undefined))
    })
    finishers.push(() => {
      post.end(body.subarray(-1))
      return status
    })
    await Promise.race([new Promise((resolve) => post.write(body.subarray(0, -1), resolve)), status])
    return body.length
  })
  return async () => {
    let acknowledged = 0
    for (const finish of finishers) if ((await finish()) === 204) acknowledged++
    await hasMoreThan(world, topic, acknowledged)
  }
}

/** Each body has nearly the largest size that the node accepts. */
export const largestPublishes: Cause = async (world) => {
  const queue = world.newName()
  await (await world.amqp()).assertQueue(queue)
  const messageOf = (bytes: number) => ({ exchange: "", routingKey: queue, payload: Buffer.alloc(bytes).toString("base64") })
  const isSmallest = world.limitBytes < 512 * 1024 * 1024
  if (isSmallest) await expect(world.admin("POST", "amqp/publish", messageOf(4_000_000))).rejects.toThrow("node.memoryBytes")
  const message = messageOf(isSmallest ? 3_900_000 : 9_000_000)
  await world.admin("POST", "amqp/publish", message)
  await Promise.allSettled(range(8).map(() => world.admin("POST", "amqp/publish", message)))
  return async () => (await world.amqp()).deleteQueue(queue)
}

export const unreadRecords: Cause = async (world) => {
  const [topic, producer] = [world.newName(), await world.producer()]
  await producer.send({ topic, messages: [{ value: "first", partition: 0 }] })
  const count = await produceFlood(world, (messages) => producer.send({ topic, messages }), 1 / 16)
  const headers = `host: 127.0.0.1\r\nauthorization: ${world.nodes[0].adminHeaders["authorization"]}`
  const get = `GET /api/v1/topics/${topic}/records?limit=1000 HTTP/1.1\r\n${headers}\r\n\r\n`
  const ports = world.nodes.map(({ adminPort }) => adminPort)
  const hangUp = await unreadResponses(world, ports, Buffer.from(get.repeat(5)))
  return () => hangUp().then(() => hasMoreThan(world, topic, count))
}
