/**
 * docs/tutorials/sensors-to-parquet.md, as it is written: its files, its commands, and its programs with what they are said to print.
 */
import { execFile } from "node:child_process"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import { expect, it, onTestFinished } from "vitest"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { adminOf, amqpAt, mqttAt, reaches } from "../../support/Pipelines.js"
import { icebergPython, startCatalog } from "../iceberg/IcebergServers.js"
import { python } from "./python.js"

const page = readFileSync(new URL("../../../docs/tutorials/sensors-to-parquet.md", import.meta.url), "utf8")
const bin = fileURLToPath(new URL("../../../services/cli/bin/effectmq.js", import.meta.url))
const blocks = (language: string) =>
  Array.from(page.matchAll(new RegExp(`\`\`\`${language}\n(.*?)\`\`\``, "gs")), ([, text]) => text)

it("takes sensors' JSON to Avro, an alarm queue, Parquet and Iceberg", async () => {
  const registryPort = await freePort()
  const broker = await BrokerProcess.start({ hasAllProtocols: true, settings: { "registry.http.port": registryPort } })
  onTestFinished(() => broker.remove())
  const [cwd, admin] = [broker.dataDir, adminOf(broker)]
  for (const [at, name] of ["reading.json", "reading.avsc"].entries()) writeFileSync(join(cwd, name), blocks("json")[at])
  const [commands, tableCommand] = blocks("sh")
  expect(commands.trim().split("\n")).toHaveLength(8)
  const env = {
    PATH: process.env.PATH,
    EFFECTMQ_ADMIN_URL: broker.adminUrl,
    EFFECTMQ_MQTT_URL: `mqtt://127.0.0.1:${broker.port}`
  }
  const run = (lines: string) =>
    promisify(execFile)("bash", ["-ec", `effectmq() { "$0" "${bin}" "$@"; }\n${lines}`, process.execPath], { cwd, env })
  await run(commands)

  await expect((await mqttAt(broker.port)).send("sensors/oven", { celsius: "warm" })).rejects.toMatchObject({ code: 0x99 })
  expect(await admin.status("rules/convert", ({ sent }) => sent === 1)).toMatchObject({ received: 1, failed: 0 })
  const alarms = await (await amqpAt(broker.amqpPort)).consume("alarms")
  await reaches(alarms, 1)
  expect(page).toContain(`now has \`${alarms[0].content}\``)

  await admin.status("connectors/history", ({ sent }) => sent === 1)
  const catalog = await startCatalog()
  onTestFinished(catalog.stop)
  const withCatalog = (text: string) => text.replace("http://127.0.0.1:8181", catalog.url)
  await run(withCatalog(tableCommand))
  await admin.status("connectors/lake", ({ sent }) => sent === 1)

  expect(blocks("python")).toHaveLength(3)
  for (const program of blocks("python")) {
    const local = withCatalog(program).replace(":8081", `:${registryPort}`).replace(":9092", `:${broker.kafkaPort}`)
    const printed = await (program.includes("pyiceberg") ? icebergPython : python)(local, cwd)
    expect(printed).toBe(/^print.* {2}# (.*)$/m.exec(program)?.[1])
  }
})
