/**
 * Onboarding a customer twice, from a file and with single commands.
 */
import { readFile, writeFile } from "node:fs/promises"
import { join } from "node:path"
import { afterAll, beforeAll, expect, it } from "vitest"
import { type Broker, run, startBroker, temporaryDirectory } from "./cliProcess.js"

// Each command is a process of its own.
const timeout = 180_000

let directory: Awaited<ReturnType<typeof temporaryDirectory>>
let broker: Broker

beforeAll(async () => {
  directory = await temporaryDirectory()
  broker = await startBroker(join(directory.path, "data"), ["--set", "rocketmq.enabled=true", "--set", "rocketmq.tcp.port=0"])
})

afterAll(async () => {
  await broker?.stop("SIGKILL")
  await directory?.remove()
})

const apply = async (text: string, ...options: ReadonlyArray<string>) => {
  const path = join(directory.path, "cluster.yaml")
  await writeFile(path, text)
  return run(["apply", path, "--admin", broker.adminUrl, ...options], { environment: { SHOP_PASSWORD: "secret" } })
}

const saying = (text: string) => ({ code: 0, stdout: expect.stringContaining(text) })

it("previews, applies, exports and prunes the file of the manual", { timeout }, async () => {
  const page = await readFile(new URL("../../../docs/how-to/apply.md", import.meta.url), "utf8")
  const file = page.split(/```(?:yaml)?\n/)[1]
  expect(await apply(file, "--dry-run")).toMatchObject(saying("acme: create user shop\n"))
  expect(await apply(file)).toMatchObject(saying("Applied 10 changes."))
  expect(await apply(`\ufeff${file.replaceAll("\n", "\r\n")}`, "--prune")).toMatchObject({
    code: 0,
    stdout: "Nothing to change.\n"
  })

  const { stdout: exported } = await broker.run(["export"])
  expect(exported).not.toContain("secret")
  expect(await apply(exported, "--prune")).toMatchObject({ code: 0, stdout: "Nothing to change.\n" })

  const empty = "tenants: { acme: { queues: {} } }"
  expect(await apply(empty)).toMatchObject(saying("Kept 1 object that"))
  expect(await apply(empty, "--prune")).toMatchObject({ code: 1, stderr: expect.stringContaining("needs --yes") })
  expect(await apply(empty, "--prune", "--yes")).toMatchObject(saying("acme: remove queue billing\n"))
})

it("keeps names and large numbers as they are written, and merges anchors", { timeout }, async () => {
  const file = `tenants:
  007: &plan
    queues: { 1.10: { arguments: { serial: 9007199254740993 } } }
  twin: { <<: *plan }`
  expect(await apply(file)).toMatchObject(saying("007: create queue 1.10\ntwin: create tenant twin\ntwin: create queue 1.10\n"))
  expect(await broker.run(["export", "--tenant", "007"])).toMatchObject(saying("serial: 9007199254740993"))
})

it("repeats each onboarding command without a failure or a copy", { timeout }, async () => {
  const inTenant = (...words: ReadonlyArray<string>) => [...words, "--tenant", "twice"]
  const commands = [
    ["tenant", "create", "twice", "--connections-max", "5"],
    inTenant("user", "add", "ann", "--password", "first"),
    inTenant("rocketmq", "key", "add", "ann"),
    inTenant("user", "devices", "meter"),
    inTenant("acl", "add", "allow", "all", "a/#", "--user", "ann"),
    inTenant("topic", "create", "orders", "--partitions", "2", "--max-message-bytes", "2048"),
    inTenant("connector", "webhook", "hook", "http://127.0.0.1:1/first"),
    inTenant("rule", "add", "copy", 'SELECT * FROM "a/#"', "--connector", "hook")
  ]
  for (const command of commands) expect(await broker.run(command), command.join(" ")).toMatchObject({ code: 0 })
  const before = await broker.run(["export"])
  for (const command of commands) expect(await broker.run(command), command.join(" ")).toMatchObject({ code: 0 })
  for (const [command, field] of [
    [inTenant("user", "add", "ann", "--password", "second"), "password"],
    [inTenant("connector", "webhook", "hook", "http://127.0.0.1:1/second"), "url"]
  ] as const)
    expect(await broker.run(command)).toMatchObject({ code: 1, stderr: expect.stringContaining(`and differs (${field})`) })
  expect(await broker.run(["export"])).toEqual(before)
  expect(JSON.parse((await broker.run(inTenant("rocketmq", "key", "list", "--json"))).stdout)).toHaveLength(1)
})
