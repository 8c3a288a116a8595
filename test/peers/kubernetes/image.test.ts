/**
 * The image that build-image.sh has built from services/operator/Dockerfile, run by buildah in a chroot.
 */
import { spawnSync } from "node:child_process"
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { homedir, tmpdir } from "node:os"
import { join } from "node:path"
import { connectAsync } from "mqtt"
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from "vitest"
import { freePort } from "../../support/BrokerProcess.js"
import { needs } from "../../support/Tool.js"
import { startPeer } from "../PeerProcess.js"

const cache = join(process.env.XDG_CACHE_HOME || join(homedir(), ".cache"), "effectmq-peers", "image")
const storage = ["--root", join(cache, "storage"), "--runroot", join(cache, "run"), "--storage-driver", "vfs"]
const buildah = (...args: ReadonlyArray<string>) => spawnSync("buildah", [...storage, ...args], { encoding: "utf8" })

const isBuilt =
  existsSync(cache) && needs("the image", "buildah") && buildah("inspect", "--type", "image", "effectmq").status === 0
if (!isBuilt) console.warn("did not run: the image needs test/peers/kubernetes/build-image.sh first")

describe.runIf(isBuilt)("the image", () => {
  let container: string
  const runIn = (name: string, ...command: ReadonlyArray<string>) => ["run", "--isolation", "chroot", name, "--", ...command]
  const run = (...command: ReadonlyArray<string>) => runIn(container, ...command)
  beforeAll(() => {
    container = buildah("from", "--pull-never", "effectmq").stdout.trim()
  })
  afterAll(() => void buildah("rm", container))

  /** Starts the image's own command, and returns the port of MQTT. */
  const startBroker = async (image: string, inContainer: string) => {
    const { Cmd, Entrypoint } = JSON.parse(buildah("inspect", "--type", "image", image).stdout).OCIv1.config
    const port = await freePort()
    const off = ["mqtt.ws", "kafka.tcp", "amqp.tcp"].map((listener) => `${listener}.enabled=false`)
    const settings = [`mqtt.tcp.port=${port}`, "admin.http.port=0", ...off].flatMap((setting) => ["--set", setting])
    const broker = await startPeer("image", () => ({
      command: "buildah",
      args: [...storage, ...runIn(inContainer, ...Entrypoint, ...Cmd, ...settings)],
      isReady: (output) => output.includes("serving")
    }))
    onTestFinished(broker.stop)
    return port
  }

  it("serves MQTT by its own command, not as root", async () => {
    expect(buildah(...run("id", "-u")).stdout.trim()).toBe("1000")
    const port = await startBroker("effectmq", container)
    const client = await connectAsync(`mqtt://127.0.0.1:${port}`)
    await client.publishAsync("kept", "hello", { qos: 1, retain: true })
    expect(await new Promise((resolve) => client.subscribe("kept").on("message", (_, got) => resolve(String(got))))).toBe("hello")
    await client.endAsync()
  })

  it("is the base of the manual's image with parts of one's own", { timeout: 600_000 }, async () => {
    const docs = join(import.meta.dirname, "../../../docs")
    const [, text = ""] = /```dockerfile\n([^`]+)```/.exec(readFileSync(join(docs, "how-to/own-parts.md"), "utf8")) ?? []
    const folder = mkdtempSync(join(tmpdir(), "effectmq-image-"))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    writeFileSync(join(folder, "Dockerfile"), text.replace(/^FROM effectmq:\S+/, "FROM effectmq"))
    const files = ["-f", join(folder, "Dockerfile"), join(docs, "examples/device-registry")]
    const built = buildah("build", "--isolation", "chroot", "--pull-never", "-t", "effectmq-parts", ...files)
    expect(built.status, built.stderr).toBe(0)
    const own = buildah("from", "--pull-never", "effectmq-parts").stdout.trim()
    onTestFinished(() => void [buildah("rm", own), buildah("rmi", "effectmq-parts")])
    const url = `mqtt://127.0.0.1:${await startBroker("effectmq-parts", own)}`
    const added = buildah(...runIn(own, "node", "/opt/effectmq/parts/manage.ts", "add", "lamp"))
    expect(added.status, added.stderr).toBe(0)
    const connect = (password: string) =>
      connectAsync(url, { username: "lamp", password, protocolVersion: 5, reconnectPeriod: 0 })
    const client = await vi.waitFor(() => connect(added.stdout.trim()), { timeout: 30_000 })
    await expect(connect("wrong")).rejects.toThrow("refused")
    await expect(client.publishAsync("readings/lamp", "warm", { qos: 1 })).rejects.toThrow("invalid")
    await client.endAsync()
  })

  it("has the operator where the chart starts it, and the optional binaries", () => {
    const { stderr, stdout } = buildah(...run("node", "/opt/effectmq/operator.mjs"))
    expect(stdout + stderr).toContain("KUBERNETES_SERVICE_HOST")
    expect(buildah(...run("node", "-e", 'require("/opt/effectmq/node_modules/@matrixai/quic-linux-x64")')).status).toBe(0)
    expect(buildah(...run("node", "-e", 'require("/opt/effectmq/node_modules/@koromix/koffi-linux-x64")')).status).toBe(0)
  })
})
