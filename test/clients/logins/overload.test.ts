/**
 * A full queue of logins causes a temporary error in each protocol, and the login of a disconnected client is dropped.
 */
import { once } from "node:events"
import { connect } from "node:net"
import { generate } from "mqtt-packet"
import rhea from "rhea"
import { expect, it, onTestFinished } from "vitest"
import { rabbitAnswer, startAuthService } from "../../support/AuthService.js"
import { BrokerProcess } from "../../support/BrokerProcess.js"
import { until } from "../../support/Until.js"
import { adminToken, loginClients } from "./LoginClients.js"

const requestsMax = 16

/** A broker whose identity provider answers no login until `release` is called, and has as many requests as it may get at once. */
const overloaded = async (waitingMax: number) => {
  let release = () => {}
  const released = new Promise<void>((resolve) => (release = resolve))
  const service = await startAuthService((path, fields) => released.then(() => rabbitAnswer(path, fields)))
  onTestFinished(service.stop)
  const own = { "admin.token": adminToken, "auth.chain": "users,http", "auth.timeoutMs": 30_000 }
  const settings = { ...own, ...service.rabbitSettings, "auth.waitingLoginsMax": waitingMax }
  const broker = await BrokerProcess.start({ hasAllProtocols: true, settings })
  onTestFinished(() => broker.remove())
  const clients = loginClients(() => broker)
  const logIn = (username: string) => clients.mqtt({ username, password: "right" })
  const running = Promise.all(Array.from({ length: requestsMax }, (_, number) => logIn(`running-${number}`)))
  await until(() => service.requests.length === requestsMax, "the provider has all requests")
  const finish = () => {
    release()
    return running
  }
  const asked = () => service.requests.filter(({ path }) => path === "/user").map(({ username }) => username)
  return { ...clients, asked, broker, finish, logIn }
}

it("tells the clients of each protocol to try again, and not that their password is wrong", async () => {
  const { amqp, broker, finish, kafka, logIn } = await overloaded(0)
  await expect(logIn("late")).rejects.toMatchObject({ code: 0x88 })
  await expect(amqp("late", "right")).rejects.toThrow(/320.*too many clients are logging in/)
  const container = rhea
    .create_container()
    .on("error", () => {})
    .on("disconnected", () => {})
  container.connect({ host: "127.0.0.1", port: broker.amqpPort, username: "late", password: "right", reconnect: false })
  expect(await once(container, "connection_error")).toMatchObject([{ error: { message: "Failed to authenticate: 4" } }])
  const admin = kafka({ mechanism: "plain", username: "late", password: "right" }).admin()
  onTestFinished(() => admin.disconnect())
  await expect(admin.connect()).rejects.toThrow(/Closed connection/)
  await finish()
  await Promise.all([logIn("late"), amqp("late", "right"), admin.connect()])
}, 60_000)

const bytes = (text: string) => Buffer.from(text, "latin1")

/** No client library shows when its login is waiting, so these are the bytes that they send for the user `gone`. */
const logins = [
  ["MQTT", "port", generate({ cmd: "connect", clientId: "", username: "gone", password: bytes("right") })],
  [
    "AMQP 0-9-1",
    "amqpPort",
    bytes("AMQP\0\0\x09\x01\x01\0\0\0\0\0\x23\0\x0a\0\x0b\0\0\0\0\x05PLAIN\0\0\0\x0b\0gone\0right\x05en_US\xce")
  ],
  [
    "AMQP 1.0",
    "amqpPort",
    bytes("AMQP\x03\x01\0\0\0\0\0\x22\x02\x01\0\0\0\x53\x41\xc0\x15\x02\xa3\x05PLAIN\xa0\x0b\0gone\0right")
  ]
] as const

it.each(logins)("does not check the password of a client of %s that has left", { timeout: 60_000 }, async (_, port, login) => {
  const { asked, broker, finish, logIn } = await overloaded(1)
  const sockets = [0, 1].map(() => connect(broker[port], "127.0.0.1").on("error", () => {}))
  const closed = Promise.all(sockets.map((socket) => new Promise((resolve) => socket.on("close", resolve))))
  let isOneRefused = false
  for (const socket of sockets) {
    socket.on("data", (chunk) => (isOneRefused ||= chunk.includes("too many"))).on("end", () => (isOneRefused = true))
    socket.write(login)
  }
  await until(() => isOneRefused, "one client waits, and the other is refused")
  for (const socket of sockets) socket.end()
  await closed
  await finish()
  await logIn("next")
  expect(asked().slice(requestsMax)).toEqual(["next"])
})
