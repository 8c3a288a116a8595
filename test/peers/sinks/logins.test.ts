/**
 * The PostgreSQL and Kafka connectors log in by SCRAM over TLS, and trust only a certificate that they can verify.
 */
import { readFileSync, writeFileSync } from "node:fs"
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { makeCertificates } from "../../support/Certificates.js"
import { adminOf, kafkaAt } from "../../support/Pipelines.js"
import { runTool, startKafka } from "../kafka/KafkaPeer.js"
import { startPostgres } from "./PostgresPeer.mjs"

const [trusted, unknown] = [makeCertificates(), makeCertificates()]
let broker: BrokerProcess
let admin: ReturnType<typeof adminOf>

beforeAll(async () => {
  broker = await BrokerProcess.start({ hasAllProtocols: true, environment: { NODE_EXTRA_CA_CERTS: trusted.caFile } })
  admin = adminOf(broker)
  await admin.put("topics/source", { partitions: 1 })
  await admin.call("POST", "records/source", { payload: '{"n":1}' })
})
afterAll(async () => {
  await broker?.remove()
  for (const certificates of [trusted, unknown]) certificates.remove()
})

const source = { topic: "source", start: "earliest" }

it("PostgreSQL", async () => {
  const servers = [await startPostgres(await freePort(), trusted), await startPostgres(await freePort(), unknown)]
  onTestFinished(async () => void (await Promise.all(servers.map((server) => server.stop()))))
  for (const [at, server] of servers.entries()) {
    await server.query("CREATE TABLE secure (n int)")
    await admin.put(`connectors/pg${at}`, {
      type: "postgres",
      url: `${server.url}?sslmode=verify-full`,
      table: "secure",
      ...source
    })
  }
  await admin.status("connectors/pg0", ({ sent }) => sent === 1)
  const sessions = "SELECT ssl FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) WHERE application_name = 'effectmq pg0'"
  expect(await servers[0].query(sessions)).toEqual([{ ssl: true }])
  expect(await servers[0].query("SELECT n FROM secure")).toEqual([{ n: 1 }])
  expect(await admin.status("connectors/pg1", ({ problem }) => /certificate/.test(problem ?? ""))).toMatchObject({ sent: 0 })
})

it("Kafka", async () => {
  const [plainPort, securePort, controllerPort] = [await freePort(), await freePort(), await freePort()]
  const keyStore = `${trusted.keyFile}.store`
  writeFileSync(keyStore, [trusted.keyFile, trusted.certFile].map((file) => readFileSync(file, "utf8")).join(""))
  const listeners = `PLAINTEXT://127.0.0.1:${plainPort},SASL_SSL://localhost:${securePort}`
  const mechanisms = ["SCRAM-SHA-256", "SCRAM-SHA-512"]
  const module = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
  const kafka = await startKafka(
    [
      `listeners=${listeners},CONTROLLER://127.0.0.1:${controllerPort}`,
      `advertised.listeners=${listeners}`,
      `controller.quorum.voters=1@127.0.0.1:${controllerPort}`,
      "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT",
      "ssl.keystore.type=PEM",
      `ssl.keystore.location=${keyStore}`,
      `sasl.enabled.mechanisms=${mechanisms.join()}`,
      ...mechanisms.map((name) => `listener.name.sasl_ssl.${name.toLowerCase()}.sasl.jaas.config=${module}`)
    ],
    plainPort
  )
  onTestFinished(() => kafka.stop())
  const remote = kafkaAt(plainPort).admin()
  await remote.connect()
  await remote.createTopics({ topics: [{ topic: "secure" }], waitForLeaders: false })
  await remote.disconnect()
  for (const name of mechanisms) {
    const user = ["--entity-type", "users", "--entity-name", "edge", "--add-config", `${name}=[password=s3cret]`]
    await runTool("org.apache.kafka.tools.ConfigCommand", ["--bootstrap-server", `127.0.0.1:${plainPort}`, "--alter", ...user])
  }
  const common = { type: "kafka", url: `kafkas://edge:s3cret@localhost:${securePort}`, remoteTopic: "secure" }
  await admin.put("connectors/out", { ...common, mechanism: mechanisms[0], ...source })
  await admin.put("connectors/in", { ...common, mechanism: mechanisms[1], intoTopic: "back" })
  await admin.put("connectors/wrong", {
    ...common,
    url: common.url.replace("s3cret", "other"),
    mechanism: mechanisms[0],
    ...source
  })
  await admin.status("connectors/in", ({ sent }) => sent > 0)
  expect(await admin.records("back")).toEqual(['{"n":1}'])
  expect(await admin.status("connectors/wrong", ({ problem }) => /SASL|authentication/i.test(problem ?? ""))).toMatchObject({
    sent: 0
  })
})
