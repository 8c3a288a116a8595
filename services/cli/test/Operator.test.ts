/**
 * An operator's day with one broker: certificates and settings that change under it, users from another broker, names at the Tab key.
 */
import { copyFile, writeFile } from "node:fs/promises"
import { join } from "node:path"
import { connect } from "node:tls"
import { fileURLToPath } from "node:url"
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest"
import type { Broker } from "./cliProcess.js"
import { launch, outcomeOf, said, startBroker, temporaryDirectory } from "./cliProcess.js"

const timeout = 180_000

const fixture = (name: string) => fileURLToPath(new URL(`../../../packages/network/test/fixtures/${name}`, import.meta.url))

let directory: Awaited<ReturnType<typeof temporaryDirectory>>
let broker: Broker
let settingsFile = ""

const certificates = async (name: string) => {
  await copyFile(fixture(`${name}.pem`), join(directory.path, "cert.pem"))
  await copyFile(fixture(`${name}.key.pem`), join(directory.path, "key.pem"))
}

beforeAll(async () => {
  directory = await temporaryDirectory()
  settingsFile = join(directory.path, "broker.yaml")
  await certificates("server")
  const tls = (protocol: string) => ({
    [`${protocol}.tls.port`]: 0,
    [`${protocol}.tls.certFile`]: join(directory.path, "cert.pem"),
    [`${protocol}.tls.keyFile`]: join(directory.path, "key.pem")
  })
  await writeFile(settingsFile, JSON.stringify({ ...tls("mqtt"), ...tls("kafka"), ...tls("amqp") }))
  const free = ["kafka.tcp.port=0", "amqp.tcp.port=0", "mqtt.wss.port=0"].flatMap((each) => ["--set", each])
  broker = await startBroker(join(directory.path, "data"), ["--config", settingsFile, ...free])
}, timeout)

afterAll(async () => {
  await broker?.stop("SIGKILL")
  await directory?.remove()
}, timeout)

const status = async () => JSON.parse((await broker.run(["status", "--json"])).stdout)

/** The name on the certificate that a listener shows. */
const nameShown = (port: number): Promise<string> =>
  new Promise((resolve, reject) => {
    const socket = connect({ port, host: "127.0.0.1", rejectUnauthorized: false }, () => {
      resolve(String(socket.getPeerCertificate().subject.CN))
      socket.destroy()
    })
    socket.on("error", reject)
  })

describe("pub and sub", { timeout }, () => {
  it("use TLS when they are given an authority, and pass bytes on unchanged", async () => {
    const port = /mqtts:\/\/\S*:(\d+)/.exec(broker.banner)?.[1] ?? ""
    const there = ["-h", "localhost", "-p", port, "--cafile", fixture("authority.pem"), "-V", "mqttv311", "-t", "bytes"]
    const file = join(directory.path, "bytes")
    await writeFile(file, Buffer.of(0xff, 0, 0xfe))
    expect(await broker.run(["pub", ...there, "-r", "-q", "1", "-f", file])).toMatchObject({ code: 0, stderr: "" })
    const chunks = await launch(["sub", ...there, "-C", "1"]).stdout?.toArray()
    expect(Buffer.concat(chunks ?? [])).toEqual(Buffer.of(0xff, 0, 0xfe, 10))
  })

  it("do not report success without having published", async () => {
    expect((await broker.run(["pub", "-t", "a", "-m", "x", "-h"])).code).toBe(2)
    const outcome = outcomeOf(launch(["pub", "-p", String(broker.mqttPort), "-i", "piped", "-t", "a", "-l"]))
    const kick = () => fetch(`${broker.adminUrl}/api/v1/sessions/piped/kick`, { method: "POST" })
    await vi.waitFor(async () => expect((await kick()).ok).toBe(true), 60_000)
    expect(await outcome).toMatchObject({ code: 1, stderr: expect.stringContaining("the connection ended") })
  })
})

describe("SIGHUP", { timeout }, () => {
  it("has the broker read its configuration and the certificates of all protocols again", async () => {
    const listeners = (await status()).listeners as ReadonlyArray<{ readonly name: string; readonly port: number }>
    const ports = listeners.filter(({ name }) => /^(mqtt|kafka|amqp)\.tls$/.test(name)).map(({ port }) => port)
    expect(ports).toHaveLength(3)
    expect(new Set(await Promise.all(ports.map(nameShown)))).toEqual(new Set(["localhost"]))
    await certificates("server2")
    const now = { "mqtt.tls.certFile": join(directory.path, "cert.pem"), "mqtt.tls.keyFile": join(directory.path, "key.pem") }
    await writeFile(settingsFile, JSON.stringify({ ...now, "mqtt.session.offlineMax": 7, "node.name": "renamed" }))
    const read = said(broker.child, /some settings need a restart.*\n/)
    broker.child.kill("SIGHUP")
    const log = await read
    expect(log).toMatch(/configuration read again.*mqtt\.session\.offlineMax/)
    expect(log).toMatch(/some settings need a restart.*node\.name/)
    await vi.waitFor(async () => {
      expect(new Set(await Promise.all(ports.map(nameShown)))).toEqual(new Set(["second.localhost"]))
    }, 60_000)
    const shown = JSON.parse((await broker.run(["config", "show", "--running", "mqtt.session.offlineMax", "--json"])).stdout)
    expect(shown).toMatchObject({ value: 7, source: `file ${settingsFile}` })
  })

  it("leaves everything as it was where the configuration is wrong", async () => {
    await writeFile(settingsFile, "mqtt.session.offlineMax: many\n")
    const refused = said(broker.child, /the configuration was not reloaded.*offlineMax/)
    broker.child.kill("SIGHUP")
    await refused
    expect((await broker.run(["config", "show", "--running", "mqtt.session.offlineMax"])).stdout).toMatch(/^value +7$/m)
  })
})

describe("a second broker", { timeout }, () => {
  it("says how another port is chosen where one is taken", async () => {
    const start = (...settings: ReadonlyArray<string>) =>
      broker.run(["start", "--data-dir", join(directory.path, "second"), ...settings.flatMap((each) => ["--set", each])])
    const admin = new URL(broker.adminUrl).port
    expect((await start(`admin.http.port=${admin}`)).stderr).toMatch(/taken.*: effectmq start --set admin\.http\.port=NUMBER\n/)
    const mqtt = await start("admin.http.port=0", `mqtt.tcp.port=${broker.mqttPort}`)
    expect(mqtt.stderr).toMatch(/taken.*mqtt\.tcp\.port chooses another: effectmq start --port NUMBER\n/)
  })
})

describe("users", { timeout }, () => {
  it("come over from Mosquitto with their passwords; what follows from the first and the last one is said", async () => {
    const file = join(directory.path, "passwd")
    const alice =
      "alice:$7$101$4zDcL5qbZNKU9Hue$WSjQgEOrq++LUz4MwanKjF3O6vUy1mkMyo6dLD1Z4vf4ax3SkInB0lbAgxTnI2vU6gbjz11STR7zEMxUAHK2yQ=="
    await writeFile(file, alice.replace("alice", "zoë"), "latin1")
    expect((await broker.run(["user", "import", file])).stderr).toContain("save it as UTF-8")
    await writeFile(file, `${alice}\nbob:plain\n`)
    const first = await broker.run(["user", "import", file])
    expect(first.stdout).toMatch(/^Users imported with their passwords: 1\..*\nNot imported: bob: .*\nThis is the first user/)
    expect(first.code).toBe(1)
    expect((await broker.run(["user", "import", file])).stdout).toMatch(
      /with their passwords: 0\. Already present and unchanged: 1\./
    )
    const publish = (password: string) => broker.run(["pub", "-t", "a", "-m", "b", "-u", "alice", "-P", password])
    expect((await publish("wrong")).code).toBe(1)
    expect((await publish("s3cret")).code).toBe(0)
    const carol = await broker.run(["user", "add", "carol", "--tenant", "default", "--password", "x"])
    expect(carol.stdout).toBe("Added user carol.\n")
    expect((await broker.run(["user", "delete", "carol"])).stdout).toBe("Deleted user carol.\n")
    expect((await broker.run(["user", "delete", "alice"])).stdout).toMatch(
      /That was the last user. Nobody can log in .*After a restart/
    )
    expect((await broker.run(["user", "add", "dave", "--password", "x"])).stdout).toMatch(/Clients can log in again/)
  })
})

describe("the Tab key", { timeout }, () => {
  it("offers commands, options, keys and names", async () => {
    const offered = async (...words: ReadonlyArray<string>) =>
      (await broker.run(["__complete", "--", ...words])).stdout.split("\n").filter((each) => each !== "")
    expect(await offered("us")).toEqual(["user"])
    expect(await offered("user", "")).toContain("import")
    expect(await offered("user", "delete", "--to")).toEqual(["--token"])
    expect(await offered("user", "delete", "")).toEqual(["dave"])
    expect(await offered("user", "delete", "dave", "")).toEqual([])
    expect(await offered("ban", "add", "cl")).toEqual(["clientId"])
    expect(await offered("acl", "add", "--user", "dave", "deny", "pub")).toEqual(["publish"])
    expect(await offered("cluster", "transfer", "")).toEqual(["1"])
    expect(await offered("config", "set", "log.l")).toEqual(["log.level"])
    expect(await offered("start", "--set", "node.n")).toEqual(["node.name="])
    expect((await broker.run(["--completions", "bash"])).stdout).toContain("complete -o default -F _effectmq effectmq")
    expect((await broker.run(["--completions", "tcsh"])).code).toBe(2)
  })
})
