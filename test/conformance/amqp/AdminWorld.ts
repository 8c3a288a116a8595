/**
 * One broker in this process for the tests of a file, with its admin API and AMQP clients.
 */
import { type ChannelModel, connect } from "amqplib"
import { afterAll, beforeAll } from "vitest"
import { type Broker, startBroker } from "../broker.js"

export const adminWorld = () => {
  let broker: Broker
  let port = 0
  const connections: Array<ChannelModel> = []
  const log: Array<string> = []

  const api = async (method: string, path: string, body?: unknown) => {
    const sent = body === undefined ? {} : { body: JSON.stringify(body), headers: { "content-type": "application/json" } }
    const response = await fetch(`http://127.0.0.1:${broker.adminPort}/api/v1/${path}`, { method, ...sent })
    const text = await response.text()
    return { status: response.status, body: text === "" ? undefined : JSON.parse(text) }
  }
  const connection = async (vhost = "", login = "guest:guest") => {
    const opened = await connect(`amqp://${login}@127.0.0.1:${port}/${vhost}`, { noDelay: true })
    connections.push(opened.on("error", () => undefined))
    return opened
  }
  const open = async (vhost?: string, login?: string) =>
    (await (await connection(vhost, login)).createConfirmChannel()).on("error", () => undefined)

  beforeAll(async () => {
    broker = await startBroker({ "amqp.tcp.port": 0, "kafka.tcp.enabled": false, "log.level": "info" }, (line) => log.push(line))
    port = (await api("GET", "status")).body.listeners.find(({ name }: { name: string }) => name === "amqp.tcp").port
  })
  afterAll(async () => {
    for (const connection of connections) await connection.close().catch(() => undefined)
    await broker?.stop()
  })
  const amqpUrl = () => `amqp://guest:guest@127.0.0.1:${port}`
  return { amqpUrl, api, connection, open, log, mqttUrl: () => `mqtt://127.0.0.1:${broker.port}` }
}
