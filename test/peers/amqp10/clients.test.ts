/**
 * Java's clients of AMQP 1.0, unchanged.
 */
import { execFile } from "node:child_process"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import { afterAll, beforeAll, expect, it } from "vitest"
import { BrokerProcess } from "../../support/BrokerProcess.js"
import { installed } from "../installs.mjs"

let broker: BrokerProcess
beforeAll(async () => {
  broker = await BrokerProcess.start({ hasAllProtocols: true })
})
afterAll(() => broker?.remove())

it.each([
  ["qpid-jms", "QpidJms.java", 6],
  ["protonj2", "ProtonJ2.java", 4],
  ["rabbitmq-amqp10", "RabbitClient.java", 3]
])("%s", async (peer, program, count) => {
  const source = fileURLToPath(new URL(`java/${program}`, import.meta.url))
  const args = ["-XX:TieredStopAtLevel=1", "-cp", join(installed(peer), "jars", "*"), source, String(broker.amqpPort)]
  const { stdout } = await promisify(execFile)("java", args, { timeout: 120_000 })
  expect(stdout.match(/^ok /gm)?.length, stdout).toBe(count)
})
