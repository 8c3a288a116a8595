/**
 * Client certificates get the same answers from EffectMQ as from RabbitMQ with an HTTP service, and as from Mosquitto.
 */
import { userInfo } from "node:os"
import { connect, credentials } from "amqplib"
import { connectAsync } from "mqtt"
import { afterAll, expect, it, onTestFinished } from "vitest"
import { type Issued, makeAuthorities } from "../../../packages/network/test/support/Authority.js"
import { startAuthService } from "../../support/AuthService.js"
import { BrokerProcess, freePort, type Settings } from "../../support/BrokerProcess.js"
import { startPeer } from "../PeerProcess.js"
import { startRabbit } from "./RabbitPeer.js"

const { authority, issue, remove, revocationList, write } = makeAuthorities()
afterAll(remove)
const root = authority("Root")
const server = issue("/CN=localhost", root)
const [meter, retired] = [issue("/CN=meter/O=Shop, Inc.", root), issue("/CN=retired/O=Shop, Inc.", root)]

const works = (work: Promise<unknown>) =>
  work.then(
    () => true,
    () => false
  )

const startBroker = async (protocol: "mqtt" | "amqp", more: Settings) => {
  const port = await freePort()
  const tls = { port, certFile: server.certFile, keyFile: server.keyFile, caFile: root.certFile, clientCertificate: "required" }
  const ofTls = Object.fromEntries(Object.entries(tls).map(([key, value]) => [`${protocol}.tls.${key}`, value]))
  const own = { "mqtt.wss.enabled": false, "auth.certificateUsers": true, "auth.certificateName": "subject" }
  const broker = await BrokerProcess.start({ hasAllProtocols: true, settings: { ...ofTls, ...own, ...more } })
  onTestFinished(() => broker.remove())
  return port
}

it("RabbitMQ asks the service about the same names, and takes status 403 for a denial", { timeout: 120_000 }, async () => {
  const service = await startAuthService((_, { name, username }) =>
    username === "O=Shop\\, Inc.,CN=meter" && name !== "secret" ? "allow" : 403
  )
  onTestFinished(service.stop)
  const outcomesAt = async (port: number) => {
    const declare = async ({ cert, key }: Issued, queue: string) => {
      const options = { ca: root.cert, cert, key, credentials: credentials.external() }
      const connection = (await connect(`amqps://localhost:${port}`, options)).on("error", () => {})
      const channel = (await connection.createChannel()).on("error", () => {})
      await channel.assertQueue(queue).finally(() => connection.close())
    }
    const results = [
      await works(declare(meter, "jobs")),
      await works(declare(meter, "secret")),
      await works(declare(retired, "jobs"))
    ]
    return { results, logins: service.requests.splice(0).filter(({ path }) => path === "/user") }
  }
  const port = await freePort()
  const rabbit = await startRabbit({
    morePlugins: ["auth_backend_http", "auth_mechanism_ssl"],
    moreSettings: [
      ...["auth_backends.1 = http", "auth_http.http_method = post", "auth_mechanisms.1 = EXTERNAL"],
      ...["user", "vhost", "resource", "topic"].map((name) => `auth_http.${name}_path = ${service.url}/${name}`),
      ...[`listeners.ssl.1 = 127.0.0.1:${port}`, "ssl_options.verify = verify_peer", `ssl_options.cacertfile = ${root.certFile}`],
      ...[`ssl_options.certfile = ${server.certFile}`, `ssl_options.keyfile = ${server.keyFile}`]
    ]
  })
  onTestFinished(rabbit.stop)
  const ofRabbit = await outcomesAt(port)
  expect(ofRabbit.results).toEqual([true, false, false])
  const own = await outcomesAt(await startBroker("amqp", { "auth.chain": "users,http", ...service.rabbitSettings }))
  expect(own.results).toEqual(ofRabbit.results)
  expect(own.logins).toHaveLength(2)
  for (const login of own.logins) expect(ofRabbit.logins).toContainEqual(login)
})

it.for([
  ["a current list", undefined, [true, false]],
  ["an expired list", ["20000101000000Z", "20010101000000Z"], [false, false]]
] as const)("Mosquitto admits the same certificates without users under %s", async ([, period, expected]) => {
  const lists = write("lists.pem", revocationList(root, [retired], period))
  const admittedAt = (port: number) =>
    Promise.all(
      [meter, retired].map(({ cert, key }) => {
        const connected = connectAsync(`mqtts://localhost:${port}`, { ca: root.cert, cert, key, reconnectPeriod: 0 }, false)
        return works(connected.then((client) => client.endAsync()))
      })
    )
  const port = await freePort()
  const lines = [
    ...[`user ${userInfo().username}`, `listener ${port} 127.0.0.1`, "require_certificate true", "use_subject_as_username true"],
    ...[`cafile ${root.certFile}`, `certfile ${server.certFile}`, `keyfile ${server.keyFile}`, `crlfile ${lists}`]
  ]
  const mosquitto = await startPeer("mosquitto", () => ({
    command: "mosquitto",
    args: ["-c", write("mosquitto.conf", `${lines.join("\n")}\n`)],
    env: { PATH: `${process.env.PATH}:/usr/sbin` },
    isReady: (output) => output.includes("running")
  }))
  onTestFinished(mosquitto.stop)
  expect(await admittedAt(port)).toEqual(expected)
  const settings = { "auth.certificateAuthorityDecides": true, "mqtt.tls.crlFile": lists }
  expect(await admittedAt(await startBroker("mqtt", settings))).toEqual(expected)
})
