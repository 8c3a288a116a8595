/**
 * One HTTP service decides logins and rights for RabbitMQ and for EffectMQ. Clients get the same results, and the service gets no request from
 * EffectMQ that it does not get from RabbitMQ.
 */
import { connect } from "amqplib"
import { connectAsync } from "mqtt"
import { expect, it, onTestFinished } from "vitest"
import { rabbitAnswer, startAuthService } from "../../support/AuthService.js"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { startRabbit } from "./RabbitPeer.js"

const username = "ann & bob=ä"
const outcome = (work: Promise<unknown>) =>
  work.then(
    () => "allowed",
    () => "refused"
  )

const outcomesAt = async (amqpPort: number, mqttPort: number) => {
  const login = { hostname: "127.0.0.1", port: amqpPort, username }
  const connection = (await connect({ ...login, password: "right" })).on("error", () => {})
  const open = async () => (await connection.createConfirmChannel()).on("error", () => {})
  const publish = async (exchange: string, key: string) => {
    const channel = await open()
    await new Promise((resolve, reject) =>
      channel.publish(exchange, key, Buffer.from(""), {}, (error) => (error ? reject(error) : resolve(0)))
    )
  }
  const mqtt = async (password: string) => {
    const options = { username, password, clientId: "one", protocolVersion: 5, reconnectPeriod: 0 } as const
    return (await connectAsync(`mqtt://127.0.0.1:${mqttPort}`, options)).on("error", () => {})
  }
  /** RabbitMQ disconnects a client that it refuses. */
  const withMqtt = async (act: (client: Awaited<ReturnType<typeof mqtt>>) => Promise<unknown>) => {
    const client = await mqtt("right")
    const closed = new Promise((_, reject) => client.on("close", () => reject(new Error("closed"))))
    await Promise.race([act(client), closed]).finally(() => client.endAsync(true))
  }
  const steps: Readonly<Record<string, () => Promise<unknown>>> = {
    "secret password": () => connect({ ...login, password: "wrong" }),
    queue: async () => (await open()).assertQueue("jobs"),
    "secret queue": async () => (await open()).assertQueue("secret"),
    exchange: async () => (await open()).assertExchange("events", "topic"),
    "secret exchange": async () => (await open()).assertExchange("secret", "direct"),
    binding: async () => (await open()).bindQueue("jobs", "events", "orders.*"),
    "secret binding": async () => (await open()).bindQueue("jobs", "events", "secret.#"),
    publish: () => publish("events", "orders.new"),
    "secret publish": () => publish("events", "secret.new"),
    "default exchange": () => publish("", "jobs"),
    consumer: async () => (await open()).consume("jobs", () => {}),
    "secret MQTT password": () => mqtt("wrong"),
    "MQTT subscription": () => withMqtt((client) => client.subscribeAsync("sensors/+/#")),
    "secret MQTT subscription": () => withMqtt((client) => client.subscribeAsync("secret/#")),
    "MQTT publish": () => withMqtt((client) => client.publishAsync("sensors/a", "", { qos: 1 })),
    "secret MQTT publish": () => withMqtt((client) => client.publishAsync("secret/a", "", { qos: 1 }))
  }
  const outcomes: Record<string, string> = {}
  for (const [name, step] of Object.entries(steps)) outcomes[name] = await outcome(step())
  await connection.close()
  return outcomes
}

it("one service serves both brokers", { timeout: 300_000 }, async () => {
  const service = await startAuthService(rabbitAnswer)
  onTestFinished(service.stop)
  const mqttPort = await freePort()
  const paths = ["user", "vhost", "resource", "topic"].map((name) => `auth_http.${name}_path = ${service.url}/${name}`)
  const rabbit = await startRabbit({
    morePlugins: ["auth_backend_http", "mqtt"],
    moreSettings: [
      "auth_backends.1 = http",
      "auth_http.http_method = post",
      ...paths,
      `mqtt.listeners.tcp.1 = 127.0.0.1:${mqttPort}`
    ]
  })
  onTestFinished(rabbit.stop)
  const broker = await BrokerProcess.start({
    hasAllProtocols: true,
    settings: { "auth.chain": "http", ...service.rabbitSettings }
  })
  onTestFinished(() => broker.remove())

  const ofRabbit = await outcomesAt(rabbit.port, mqttPort)
  const rabbitsRequests = service.requests.splice(0)
  for (const [name, result] of Object.entries(ofRabbit))
    expect(result, name).toBe(name.includes("secret") ? "refused" : "allowed")
  expect(await outcomesAt(broker.amqpPort, broker.port)).toEqual(ofRabbit)
  for (const request of service.requests) expect.soft(rabbitsRequests).toContainEqual(request)
})
