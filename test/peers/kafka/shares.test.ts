/**
 * Share groups with the Java client, Kafka's tools and librdkafka.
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
  shell = await startToolShell("ShareWorkers")
  servers = `127.0.0.1:${ours.port}`
})
afterAll(async () => {
  await shell?.stop()
  await ours?.stop()
})

const toolOf = (mainClass: string) => (line: string) => shell.run(mainClass, "--bootstrap-server", servers, ...line.split(" "))
const groups = toolOf("org.apache.kafka.tools.consumer.group.ShareGroupCommand")
const configure = (group: string) =>
  toolOf("org.apache.kafka.tools.ConfigCommand")(
    `--group ${group} --alter --add-config share.auto.offset.reset=earliest,share.delivery.count.limit=3`
  )

it("Java workers settle every record once, and kafka-share-groups manages their group after kill -9", async () => {
  await configure("workers")
  expect(await shell.run("ShareWorkers", servers)).toContain(
    "accepted 3000 distinct 3000 [again#1, again#2, again#3, bad#1] failures []"
  )
  await ours.broker.kill9()
  await ours.broker.start()
  expect(await groups("--list --state")).toMatch(/workers\s+Empty/)
  expect(await groups("--describe --group workers")).toMatch(/workers\s+jobs\s+0\s+1502\s+0\s/)
  expect(await groups("--describe --group workers --state")).toMatch(/Empty\s+0/)
  await groups("--reset-offsets --group workers --topic jobs --to-earliest --execute")
  expect(await (await fetch(`${ours.broker.adminUrl}/api/v1/groups/workers`)).json()).toMatchObject({ type: "share", lag: 3002 })
  expect(await groups("--delete-offsets --group workers --topic jobs")).toMatch(/jobs\s+Successful/)
  expect(await groups("--delete --group workers")).toContain("was successful")
  expect(await groups("--list")).not.toContain("workers")
})

it("librdkafka gets a released record again", async () => {
  await configure("rd-workers")
  const script = fileURLToPath(new URL("librdkafka_share.py", import.meta.url))
  const env = { ...process.env, PYTHONPATH: join(installed("librdkafka"), "python") }
  const { stdout } = await promisify(execFile)("python3", [script, servers], { env, timeout: 60_000 })
  expect(JSON.parse(stdout)).toEqual([0, ...Array.from({ length: 100 }, (_, number) => number)])
})
