/**
 * MQTT.js, KafkaJS, amqplib and the admin API at one broker, each with a login.
 */
import amqp from "amqplib"
import { Kafka, logLevel, type SASLOptions } from "kafkajs"
import { connectAsync, type IClientOptions, type MqttClient } from "mqtt"
import { onTestFinished } from "vitest"
import type { BrokerProcess } from "../../support/BrokerProcess.js"
import { Wire } from "../../conformance/amqp10/Wire.js"

const ignore = () => undefined

export const adminToken = "of the tests"

export const byBearer = (token: string): IClientOptions => ({
  properties: { authenticationMethod: "OAUTHBEARER", authenticationData: Buffer.from(token) }
})

export const oauthBearer = (token: () => string | Promise<string>): SASLOptions => ({
  mechanism: "oauthbearer",
  oauthBearerProvider: async () => ({ value: await token() })
})

/** The reason code with which the broker ends the connection. */
export const disconnected = (client: MqttClient) =>
  new Promise<number | undefined>((resolve) => client.once("disconnect", ({ reasonCode }) => resolve(reasonCode)))

/** Resolves once the broker has answered with success. */
export const reauthenticate = (client: MqttClient, token: string) =>
  new Promise<void>((resolve) => {
    client.handleAuth = (_, done) => {
      done()
      resolve()
    }
    // MQTT.js has no public call for it.
    const sender = client as unknown as { _sendPacket(packet: object): void }
    sender._sendPacket({ cmd: "auth", reasonCode: 0x19, ...byBearer(token) })
  })

/** What they open is closed with the test. */
export const loginClients = (broker: () => BrokerProcess) => {
  const mqtt = async (options: IClientOptions, url = `mqtt://127.0.0.1:${broker().port}`) => {
    const client = (await connectAsync(url, { protocolVersion: 5, reconnectPeriod: 0, ...options })).on("error", ignore)
    onTestFinished(() => void client.end(true))
    return client
  }
  const kafka = (sasl: SASLOptions, more: object = {}) =>
    new Kafka({
      brokers: [`127.0.0.1:${broker().kafkaPort}`],
      sasl,
      logLevel: logLevel.NOTHING,
      retry: { retries: 0 },
      connectionTimeout: 10_000,
      ...more
    })
  const rabbit = async (username: string, password: string, vhost = "/") => {
    const connection = (
      await amqp.connect({ hostname: "127.0.0.1", port: broker().amqpPort, username, password, vhost }, { noDelay: true })
    ).on("error", ignore)
    onTestFinished(() => connection.close().catch(ignore))
    return connection
  }
  // biome-ignore lint/suspicious/noExplicitAny: tests look into answers freely
  const api = async (method: string, path: string, body?: object, token = adminToken): Promise<{ status: number; body: any }> => {
    const headers = token === "" ? {} : { authorization: `Bearer ${token}` }
    const answer = await fetch(`${broker().adminUrl}/api/v1/${path}`, {
      method,
      headers,
      body: body === undefined ? null : JSON.stringify(body)
    })
    const text = await answer.text()
    return { status: answer.status, body: text === "" ? undefined : JSON.parse(text) }
  }
  const set = async (method: string, path: string, body: object = {}) => {
    const answer = await api(method, path, body)
    if (answer.status >= 300) throw new Error(`${method} ${path}: ${JSON.stringify(answer)}`)
    return answer.body
  }
  const succeeds = (work: Promise<unknown>) =>
    work.then(
      () => true,
      () => false
    )
  return {
    mqtt,
    kafka,
    amqp: rabbit,
    amqp10: async (username: string, password: string) => {
      const wire = await Wire.open(broker().amqpPort, { login: `${username}:${password}` })
      onTestFinished(() => wire.close())
      return wire
    },
    api,
    set,
    command: (...args: ReadonlyArray<string>) => broker().command(...args, "--token", adminToken),
    /** Whether MQTT, Kafka and AMQP accept the password. */
    accepted: (username: string, password: string) => {
      const admin = kafka({ mechanism: "plain", username, password }).admin()
      return Promise.all(
        [mqtt({ username, password }), admin.connect().finally(() => admin.disconnect()), rabbit(username, password)].map(
          succeeds
        )
      )
    },
    /** A role with every right to `NAME/#`, the Kafka topic and group NAME and the queue NAME, and to bind that to `amq.topic`. */
    role: async (role: string, definition: object = {}) => {
      await set("PUT", `roles/${role}`, definition)
      const rule = { effect: "allow", action: "all", who: { role } }
      const targets = [
        { filter: `${role}/#` },
        { filter: `$groups/${role}` },
        { filter: "#", names: `^(${role}|amq\\.(default|topic))$` }
      ]
      for (const target of targets) await set("POST", "acl/rules", { ...rule, ...target })
    }
  }
}
