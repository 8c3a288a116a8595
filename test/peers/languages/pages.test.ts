/**
 * Runs the programs of the manual's pages for Java, Python and Go. Each one crashes in its handler, and the broker is killed.
 * The next run must receive that message and its own, and acknowledge both.
 * `peers.json` lists HiveMQ's client before RabbitMQ's, because Maven otherwise mixes their Netty 4.1 and 4.2.
 */
import { type ChildProcess, execFile, spawn } from "node:child_process"
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { promisify } from "node:util"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { BrokerProcess } from "../../support/BrokerProcess.js"
import { until } from "../../support/Until.js"
import { installed } from "../installs.mjs"

const timeout = 600_000
const waitMsMax = 180_000

/** `crash` replaces the line that prints a message, and ends the process without any cleanup. */
const languages = {
  java: {
    file: "Main.java",
    print: /System\.out\.println.*/,
    crash: "$& Runtime.getRuntime().halt(2);",
    run: async (file: string) => spawn("java", ["-XX:TieredStopAtLevel=1", "-cp", `${installed("clients-java")}/jars/*`, file])
  },
  python: {
    file: "main.py",
    print: /print\(.*/,
    crash: "$&; import os; os._exit(2)",
    run: async (file: string) =>
      spawn("python3", ["-u", file], { env: { ...process.env, PYTHONPATH: join(installed("clients-python"), "python") } })
  },
  go: {
    file: "main.go",
    print: /fmt\.Println.*/,
    crash: '$&; go panic("crash"); select {}',
    run: async (file: string) => {
      await promisify(execFile)("go", ["build", "-o", `${file}.bin`, file], { cwd: installed("clients-go") })
      return spawn(`${file}.bin`)
    }
  }
}
type Language = keyof typeof languages

/** The admin API's view of a consumer that has acknowledged everything. */
const protocols = [
  { protocol: "Kafka", path: "groups/billing", settled: { lag: 0, partitions: [{ offset: 2 }] } },
  { protocol: "AMQP", path: "amqp/queues/invoices", settled: { ready: 0, unacknowledged: 0 } },
  { protocol: "MQTT", path: "sessions/billing", settled: { inflight: 0, queued: 0 } }
]
const languageNames = Object.keys(languages) as Array<Language>
const programs = languageNames.flatMap((language) => protocols.map((one) => ({ ...one, language })))
type Program = (typeof programs)[number]

const read = (path: string) => readFileSync(new URL(path, import.meta.url), "utf8")
const pageOf = (language: Language) => read(`../../../docs/how-to/${language}.md`)

const folder = mkdtempSync(join(tmpdir(), "effectmq-languages-"))
const children: Array<ChildProcess> = []
let broker: BrokerProcess

const api = async (method: string, path: string, body?: object) => {
  const request = { method, headers: { "content-type": "application/json" }, body: JSON.stringify(body) }
  const response = await fetch(`${broker.adminUrl}/api/v1/${path}`, request)
  const text = await response.text()
  expect(response.ok, text).toBe(true)
  return text
}

/** Each language has its own topics, queue, group and session. */
const start = async ({ language, protocol }: Program, change: (code: string) => string) => {
  const [, block = ""] = new RegExp(`## ${protocol}\n.*?\`\`\`${language}\n(.*?)\`\`\``, "s").exec(pageOf(language)) ?? []
  const ports: Record<string, number> = { 1883: broker.port, 5672: broker.amqpPort, 9092: broker.kafkaPort }
  const code = block
    .replace(/\b(1883|5672|9092)\b/g, (port) => String(ports[port]))
    .replace(/(orders|invoices|billing)"/g, `$1-${language}"`)
  const file = join(mkdtempSync(join(folder, language)), languages[language].file)
  writeFileSync(file, change(code))
  const child = await languages[language].run(file)
  children.push(child)
  let [output, isOver] = ["", false]
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (output += text))
  child.on("close", () => (isOver = true))
  const prints = async (text: RegExp) => {
    await until(
      () => isOver || text.test(output),
      () => output,
      waitMsMax
    )
    expect(output).toMatch(text)
  }
  return { child, prints, ends: () => until(() => isOver, "the program ends", waitMsMax) }
}

beforeAll(async () => {
  broker = await BrokerProcess.start({ hasAllProtocols: true })
  await api("PUT", "users/alice", { password: "sesame" })
  for (const language of languageNames) await api("PUT", `topics/orders-${language}`, { partitions: 1 })
}, timeout)

afterAll(async () => {
  for (const child of children) child.kill("SIGKILL")
  await broker?.remove()
  rmSync(folder, { recursive: true, force: true })
})

it.for(languageNames)("the page for %s names the tested versions", (language) => {
  const pins: Record<string, Array<string>> = JSON.parse(read("peers.json"))[`clients-${language}`]
  for (const pin of Object.values(pins).flat()) expect(pageOf(language)).toContain(`\`${pin}\``)
})

describe("after a crash of the program and of the broker", () => {
  beforeAll(async () => {
    for (const program of programs) {
      const { crash, print } = languages[program.language]
      const run = await start(program, (code) => code.replace(print, crash))
      await run.prints(/^order 1$/m)
      await run.ends()
    }
    await broker.kill9()
    await broker.start()
  }, timeout)

  it.for(programs)("$language loses no message of $protocol", { timeout }, async (program) => {
    const run = await start(program, (code) => code.replace("order 1", "order 2"))
    await run.prints(/^order 1$.*^order 2$/ms)
    const view = async () => JSON.parse(await api("GET", `${program.path}-${program.language}`))
    await expect.poll(view, { timeout: 30_000, interval: 200 }).toMatchObject(program.settled)
    run.child.kill("SIGKILL")
  })
})

describe("without the right to publish", () => {
  beforeAll(async () => {
    await api("PUT", "acl/rules/no-orders", { effect: "deny", action: "publish", filter: "shop/#", who: { user: "alice" } })
  })

  it.for(programs.filter(({ protocol }) => protocol === "MQTT"))(
    "$language reports MQTT's refusal",
    { timeout },
    async (program) => {
      const run = await start(program, (code) => code)
      await run.prints(/not.authorized|PubAckException/i)
      run.child.kill("SIGKILL")
    }
  )
})
