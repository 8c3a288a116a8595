/**
 * Debian's Mosquitto and the broker get the same ACL file. Each client must receive the same messages from both.
 */
import { execFileSync } from "node:child_process"
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { connectAsync } from "mqtt"
import { describe, expect, it, onTestFinished } from "vitest"
import { BrokerProcess, freePort } from "../support/BrokerProcess.js"
import { needs, Tool } from "../support/Tool.js"
import { until } from "../support/Until.js"

const aclFile = `
topic read public/#

user panel
topic read plant/+/state
topic read plant/+/alarm

# The order of the lines does not matter.
user logger
topic read #
topic deny plant/+/key

user sensor
topic write #
topic deny plant/2/#

user panel
topic readwrite with a space
pattern read home/%u/#
pattern deny home/+/private
pattern read end
`

const topics = [
  "public/1",
  "plant/1/key",
  "plant/1/state",
  "plant/1/alarm",
  "plant/2/state",
  "with a space",
  "home/panel/a",
  "home/panel/private"
]
const readers = [undefined, "panel", "logger", "sensor"].flatMap((username) =>
  ["#", "plant/1/+", "+/+/#"].map((filter) => ({ username, filter }))
)

const receivedFrom = async (port: number, retain: boolean) => {
  const connect = async (username: string | undefined) => {
    const client = await connectAsync({
      host: "127.0.0.1",
      port,
      reconnectPeriod: 0,
      ...(username && { username, password: "sesame" })
    })
    onTestFinished(() => client.endAsync(true))
    return client
  }
  const sensor = await connect("sensor")
  const publishAll = async () => {
    for (const topic of topics) await sensor.publishAsync(topic, "1", { qos: 1, retain })
  }
  if (retain) await publishAll()
  const received: Record<string, Array<string>> = {}
  for (const { filter, username } of readers) {
    const got: Array<string> = (received[`${username} ${filter}`] = [])
    const client = (await connect(username)).on("message", (topic) => got.push(topic))
    // Mosquitto also grants a subscription of which nothing is readable.
    await client.subscribeAsync(filter, { qos: 1 }).catch(() => {})
    await client.subscribeAsync("end", { qos: 1 })
  }
  if (!retain) await publishAll()
  await sensor.publishAsync("end", "1", { qos: 1 })
  await until(() => Object.values(received).every((got) => got.includes("end")), "every reader has the last message")
  return Object.fromEntries(
    Object.entries(received).map(([reader, got]) => [reader, got.filter((topic) => topic !== "end").sort()])
  )
}

describe.runIf(needs("Mosquitto's ACL file", "mosquitto", "mosquitto_passwd"))("an imported ACL file", () => {
  it("gives each client the live and retained messages that Mosquitto gives it", { timeout: 60_000 }, async () => {
    const folder = mkdtempSync(join(tmpdir(), "effectmq-acl-"))
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
    // Started as root, Mosquitto reads its files as another user.
    chmodSync(folder, 0o755)
    const write = (name: string, text: string) => {
      writeFileSync(join(folder, name), text)
      return join(folder, name)
    }
    const [acl, passwords] = [write("acl", aclFile), write("passwords", "panel:sesame\nlogger:sesame\nsensor:sesame\n")]
    execFileSync("mosquitto_passwd", ["-U", passwords], { stdio: "ignore" })
    const port = await freePort()
    const conf = `listener ${port} 127.0.0.1\nallow_anonymous true\npassword_file ${passwords}\nacl_file ${acl}\n`
    const mosquitto = new Tool("mosquitto", ["-c", write("conf", conf), "-v"])
    onTestFinished(() => void mosquitto.kill("SIGKILL"))
    const broker = await BrokerProcess.start({ settings: { "auth.allowAnonymous": true } })
    onTestFinished(() => broker.remove())
    await mosquitto.says(/running/)

    expect(await broker.command("user", "import", passwords)).toMatchObject({ code: 0 })
    const faulty = await broker.command("acl", "import", write("faulty", "user panel\ntopic read #\ntopic dney a\n"))
    expect(faulty.stderr).toContain("nothing was imported: line 3")
    expect(await broker.command("acl", "import", write("earlier", "user panel\ntopic read #\n"))).toMatchObject({ code: 0 })
    expect((await broker.command("acl", "import", acl)).stdout).toContain("earlier import removed: 1")
    for (const retain of [false, true]) {
      const expected = await receivedFrom(port, retain)
      expect(expected["panel #"]).toEqual(["home/panel/a", "plant/1/alarm", "plant/1/state", "with a space"])
      expect(await receivedFrom(broker.port, retain)).toEqual(expected)
    }
  })
})
