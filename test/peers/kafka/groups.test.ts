/**
 * Groups of KIP-848 with the Java client, Kafka's tools and librdkafka.
 */
import { execFile } from "node:child_process"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import { afterAll, beforeAll, expect, it } from "vitest"
import { installed } from "../installs.mjs"
import { startEffectMq } from "./KafkaPeer.js"
import { startToolShell } from "./ToolShell.js"

let ours: Awaited<ReturnType<typeof startEffectMq>>
let shell: Awaited<ReturnType<typeof startToolShell>>
let servers = ""
beforeAll(async () => {
  ours = await startEffectMq({ "kafka.groups.heartbeatIntervalMs": 200 })
  shell = await startToolShell("MixedGroup")
  servers = `127.0.0.1:${ours.port}`
})
afterAll(async () => {
  await shell?.stop()
  await ours?.stop()
})

const stagesOf = (output: string) => output.split("\n").flatMap((line) => (line.startsWith("stage ") ? [line.slice(6)] : []))

it("a Java group changes its protocol member by member, and reads each record once", async () => {
  expect(stagesOf(await shell.run("MixedGroup", servers))).toEqual([
    "Classic 1 duplicates 0",
    "Consumer 2 duplicates 0",
    "Consumer 3 duplicates 0",
    "Consumer 3 duplicates 0",
    "static keeps true",
    "Consumer 2 duplicates 0",
    "Classic 1 duplicates 0"
  ])
})

it("librdkafka's group survives kill -9, and shows in kafka-consumer-groups and the admin API", async () => {
  const script = fileURLToPath(new URL("librdkafka_group.py", import.meta.url))
  const env = { ...process.env, PYTHONPATH: join(installed("librdkafka"), "python") }
  const { stdout } = await promisify(execFile)("python3", [script, servers], { env, timeout: 120_000 })
  expect(JSON.parse(stdout)).toEqual([[20, 20], "CONSUMER", "range"])
  await ours.broker.kill9()
  await ours.broker.start()
  const groups = (...args: ReadonlyArray<string>) =>
    shell.run("org.apache.kafka.tools.consumer.group.ConsumerGroupCommand", "--bootstrap-server", servers, ...args)
  expect(await groups("--list", "--type", "consumer", "--state")).toMatch(/rd\s+Consumer\s+Empty/)
  expect(await groups("--describe", "--group", "rd")).toMatch(/rd\s+shared-out\s+3\s+10\s+10\s+0/)
  await groups("--reset-offsets", "--group", "rd", "--all-topics", "--to-earliest", "--execute")
  expect(await (await fetch(`${ours.broker.adminUrl}/api/v1/groups/rd`)).json()).toMatchObject({ type: "consumer", lag: 40 })
  expect(await groups("--delete", "--group", "rd")).toContain("was successful")
  expect(await groups("--list")).not.toMatch(/^rd$/m)
})
