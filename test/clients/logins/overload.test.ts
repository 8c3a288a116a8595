/**
 * A full queue of logins causes a temporary error in each protocol, and the waiting requests of a disconnected client are dropped.
 */
import { once } from "node:events"
import { connect, type Socket } from "node:net"
import { generate } from "mqtt-packet"
import rhea from "rhea"
import { expect, it, onTestFinished } from "vitest"
import { rabbitAnswer, startAuthService } from "../../support/AuthService.js"
import { BrokerProcess } from "../../support/BrokerProcess.js"
import { until } from "../../support/Until.js"
import { adminToken, loginClients } from "./LoginClients.js"

const requestsMax = 16
const will = { topic: "will", payload: Buffer.from("x") }

/** A broker whose HTTP service answers no request of the users `running-*` to `slowPath` until `finish` is called. */
const withSlowService = async (waitingMax: number, slowPath: string) => {
  let release = () => {}
  const released = new Promise<void>((resolve) => (release = resolve))
  const service = await startAuthService(async (path, fields) => {
    if (path === slowPath && fields["username"].startsWith("running")) await released
    return rabbitAnswer(path, fields)
  })
  onTestFinished(service.stop)
  const own = { "admin.token": adminToken, "auth.chain": "users,http", "auth.timeoutMs": 30_000 }
  const settings = { ...own, ...service.rabbitSettings, "auth.waitingLoginsMax": waitingMax }
  const broker = await BrokerProcess.start({ hasAllProtocols: true, settings })
  onTestFinished(() => broker.remove())
  const clients = loginClients(() => broker)
  const logIn = (username: string) => clients.mqtt({ username, password: "right", will })
  const asked = (path = slowPath) => service.requests.filter((one) => one["path"] === path).map(({ username }) => username)
  /** Gives the service as many requests as it may get at once. */
  const overload = async () => {
    const running: Array<Promise<unknown>> = []
    for (let number = 0; number < requestsMax; number++) {
      running.push(logIn(`running-${number}`))
      await until(() => asked().includes(`running-${number}`), "the service has the request")
    }
    const finish = () => {
      release()
      return Promise.all(running)
    }
    return finish
  }
  return { ...clients, asked, broker, logIn, overload }
}

const overloaded = async (waitingMax: number, slowPath = "/user") => {
  const world = await withSlowService(waitingMax, slowPath)
  return { ...world, finish: await world.overload() }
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

it("does not reveal under overload that an AMQP user name is known", async () => {
  const { amqp, api, finish } = await overloaded(0)
  await api("PUT", "users/known", { password: "right" })
  await expect(amqp("unknown", "wrong")).rejects.toThrow(/320.*too many clients are logging in/)
  await expect(amqp("known", "wrong")).rejects.toThrow(/320.*too many clients are logging in/)
  await amqp("known", "right")
  await finish()
}, 60_000)

it("tells an AMQP client to try again if its new secret cannot be checked", async () => {
  const { amqp, overload } = await withSlowService(0, "/user")
  const connection = await amqp("ann", "right")
  const finish = await overload()
  const closed = new Promise((resolve) => connection.once("close", resolve))
  connection.updateSecret(Buffer.from("newer"), "it expires").catch(() => {})
  expect(String(await closed)).toMatch(/320.*too many clients are logging in/)
  await finish()
}, 60_000)

const bytes = (text: string) => Buffer.from(text, "latin1")

/** No client library shows when its request is waiting, so these are the bytes that they send for a user with a name of four letters. */
const mqttLogin = (username: string) => generate({ cmd: "connect", clientId: "", username, password: bytes("right"), will })
const amqpLogin = (user: string) =>
  bytes(`AMQP\0\0\x09\x01\x01\0\0\0\0\0\x23\0\x0a\0\x0b\0\0\0\0\x05PLAIN\0\0\0\x0b\0${user}\0right\x05en_US\xce`)
const amqpTuneAndOpen = bytes("\x01\0\0\0\0\0\x0c\0\x0a\0\x1f\0\x10\0\x01\0\0\0\0\xce\x01\0\0\0\0\0\x08\0\x0a\0\x28\x01/\0\0\xce")
const amqp10Login = (user: string) =>
  bytes(`AMQP\x03\x01\0\0\0\0\0\x22\x02\x01\0\0\0\x53\x41\xc0\x15\x02\xa3\x05PLAIN\xa0\x0b\0${user}\0right`)

/** Two clients compete for the only place in the queue. When one has been refused, the other is known to wait, and both leave. */
const leaveWhileWaiting = async (port: number, bytesOf: (user: string) => Buffer) => {
  let isOneRefused = false
  const sockets: Array<Socket> = []
  const closed: Array<Promise<unknown>> = []
  for (const user of ["gon1", "gon2"]) {
    const socket = connect(port, "127.0.0.1").on("error", () => {})
    socket.on("data", (chunk) => (isOneRefused ||= /too many|refused/.test(String(chunk)))).on("end", () => (isOneRefused = true))
    socket.write(bytesOf(user))
    sockets.push(socket)
    closed.push(new Promise((resolve) => socket.on("close", resolve)))
  }
  await until(() => isOneRefused, "one client waits, and the other is refused")
  for (const socket of sockets) socket.end()
  await Promise.all(closed)
}

it.each([
  ["MQTT", "port", mqttLogin],
  ["AMQP 0-9-1", "amqpPort", amqpLogin],
  ["AMQP 1.0", "amqpPort", amqp10Login]
] as const)("does not check the password of a client of %s that has left", { timeout: 60_000 }, async (_, port, login) => {
  const { asked, broker, finish, logIn } = await overloaded(1)
  await leaveWhileWaiting(broker[port], login)
  await finish()
  await logIn("next")
  expect(asked().slice(requestsMax)).toEqual(["next"])
})

it.each([
  ["MQTT", "port", mqttLogin],
  ["AMQP", "amqpPort", (user: string) => Buffer.concat([amqpLogin(user), amqpTuneAndOpen])]
] as const)("does not ask for the rights of a client of %s that has left", { timeout: 60_000 }, async (_, port, login) => {
  const { asked, broker, finish, logIn } = await overloaded(1, "/topic")
  await leaveWhileWaiting(broker[port], login)
  expect(asked("/user").slice(requestsMax).sort()).toEqual(["gon1", "gon2"])
  const askedBefore = asked("/vhost")
  await finish()
  await logIn("next")
  expect(asked("/vhost").filter((user) => user !== "next")).toEqual(askedBefore)
})
