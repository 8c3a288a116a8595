/**
 * One client for each protocol, reduced to what the guards are tested with.
 */
import type { ListenerProtocol } from "@effectmq/schemas/config/ListenerKeys"
import { connect, credentials } from "amqplib"
import { connect as connectMqtt } from "mqtt"
import { type AccessKey, RemotingClient } from "../clients/rocketmq/RemotingClient.js"
import { RawKafkaClient } from "./RawKafkaClient.js"
import rhea from "rhea"
import { openRhea } from "./amqp10/Rhea.js"

export interface Identity {
  readonly tenant?: string
  readonly user?: string
  readonly password?: string
  readonly certificate?: { readonly cert: Buffer; readonly key: Buffer }
  /** The client's side of SCRAM-SHA-256, for MQTT and Kafka. */
  readonly scram?: { readonly first: string; answer(challenge: string): string } | undefined
}

export interface GuardedClient {
  /** Whether the broker accepts a message for this topic. */
  publish(topic: string): Promise<boolean>
  isClosed(): boolean
  close(): Promise<unknown>
}

/** The access key that stands for a user and a password. */
export type KeyOf = (identity: Identity) => Promise<AccessKey>

/** Rejects if the broker refuses the login. */
type LogIn = (port: number, identity: Identity, keyOf: KeyOf) => Promise<GuardedClient>

const nameOf = ({ tenant, user }: Identity) => (tenant === undefined ? user : `${tenant}:${user}`)

const mqtt: LogIn = async (port, identity) => {
  const { certificate, password = "", scram } = identity
  const username = nameOf(identity)
  const method = { authenticationMethod: "SCRAM-SHA-256" }
  const login = username === undefined ? {} : { username, password }
  const options = { ...certificate, ...login, rejectUnauthorized: false, reconnectPeriod: 0, protocolVersion: 5 as const }
  const properties = scram === undefined ? {} : { ...method, authenticationData: Buffer.from(scram.first) }
  const client = connectMqtt(`${certificate ? "mqtts" : "mqtt"}://127.0.0.1:${port}`, { ...options, properties })
  client.handleAuth = (packet, done) => {
    const authenticationData = Buffer.from(scram?.answer(String(packet.properties?.authenticationData)) ?? "")
    done(undefined, { cmd: "auth", reasonCode: 0x18, properties: { ...method, authenticationData } })
  }
  await new Promise((resolve, reject) => {
    client.on("connect", resolve).on("error", reject)
    client.on("close", () => reject(new Error("the connection was closed")))
  })
  return {
    publish: (topic) => new Promise((resolve) => client.publish(topic, "x", { qos: 1 }, (error) => resolve(!error))),
    isClosed: () => !client.connected,
    close: () => client.endAsync(true)
  }
}

const kafka: LogIn = async (port, identity) => {
  const { certificate, password = "" } = identity
  const client = await RawKafkaClient.open(port, certificate !== undefined, certificate)
  if (identity.scram !== undefined) {
    await client.call("SaslHandshake", 1, { mechanism: "SCRAM-SHA-256" })
    const { authBytes } = await client.call("SaslAuthenticate", 1, { authBytes: Buffer.from(identity.scram.first) })
    await client.call("SaslAuthenticate", 1, { authBytes: Buffer.from(identity.scram.answer(String(authBytes))) })
  } else if (identity.user !== undefined) {
    await client.call("SaslHandshake", 1, { mechanism: "PLAIN" })
    await client.call("SaslAuthenticate", 1, { authBytes: Buffer.from(`\0${nameOf(identity)}\0${password}`) })
  }
  await client.call("Metadata", 9, { topics: [] })
  return {
    publish: async (topic) => (await client.produced(topic, 1)) === 0,
    isClosed: () => client.isClosed,
    close: async () => client.socket.destroy()
  }
}

const amqp: LogIn = async (port, { certificate, password = "", tenant = "", user = "" }) => {
  const connection = await connect(`${certificate ? "amqps" : "amqp"}://localhost:${port}/${tenant}`, {
    ...certificate,
    noDelay: true,
    rejectUnauthorized: false,
    credentials: certificate ? credentials.external() : credentials.plain(user, password)
  })
  let isClosed = false
  connection.on("error", () => undefined)
  connection.on("close", () => {
    isClosed = true
  })
  const channel = (await connection.createConfirmChannel()).on("error", () => undefined)
  return {
    publish: (topic) =>
      new Promise((resolve) => channel.publish("amq.topic", topic, Buffer.from("x"), {}, (error) => resolve(!error))),
    isClosed: () => isClosed,
    close: () => connection.close().catch(() => undefined)
  }
}

const amqp10: LogIn = async (port, { certificate, password, tenant, user }) => {
  const mechanisms = rhea.sasl.client_mechanisms()
  mechanisms.enable_external()
  const login = certificate
    ? { ...certificate, transport: "tls", rejectUnauthorized: false, sasl_mechanisms: mechanisms }
    : { username: user, password }
  const { close, isClosed, send } = await openRhea({ port, host: "localhost", ...login, hostname: tenant && `vhost:${tenant}` })
  return {
    close,
    isClosed,
    publish: async (topic) => /accepted|released/.test(await send(`/exchanges/amq.topic/${topic}`, { body: "x" }))
  }
}

const rocketmq: LogIn = async (port, identity, keyOf) => {
  const client = await RemotingClient.open(
    port,
    identity.user === undefined ? undefined : await keyOf(identity),
    identity.certificate
  )
  const { code, remark } = await client.heartbeat("guarded")
  if (code !== 0) {
    client.socket.destroy()
    throw new Error(remark)
  }
  return {
    publish: async (topic) => (await client.send(topic, "x")).code === 0,
    isClosed: () => client.isClosed,
    close: async () => client.socket.destroy()
  }
}

export type GuardedProtocol = ListenerProtocol | "amqp10"

export const logInBy: Record<GuardedProtocol, LogIn> = { mqtt, kafka, amqp, amqp10, rocketmq }
export const guardedProtocols = Object.keys(logInBy) as ReadonlyArray<GuardedProtocol>

/** Both versions of AMQP share their listeners. */
export const listenerOf = (protocol: GuardedProtocol): ListenerProtocol => (protocol === "amqp10" ? "amqp" : protocol)
