/**
 * The image that build-image.sh has built from services/operator/Dockerfile, run by buildah in a chroot.
 */
import { spawnSync } from "node:child_process"
import { existsSync } from "node:fs"
import { homedir } from "node:os"
import { join } from "node:path"
import { connectAsync } from "mqtt"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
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
  const run = (...command: ReadonlyArray<string>) => ["run", "--isolation", "chroot", container, "--", ...command]
  beforeAll(() => {
    container = buildah("from", "--pull-never", "effectmq").stdout.trim()
  })
  afterAll(() => void buildah("rm", container))

  it("serves MQTT by its own command, not as root", async () => {
    const { Cmd, Entrypoint } = JSON.parse(buildah("inspect", "--type", "image", "effectmq").stdout).OCIv1.config
    expect(buildah(...run("id", "-u")).stdout.trim()).toBe("1000")
    const port = await freePort()
    const off = ["mqtt.ws", "kafka.tcp", "amqp.tcp"].map((listener) => `${listener}.enabled=false`)
    const settings = [`mqtt.tcp.port=${port}`, "admin.http.port=0", ...off].flatMap((setting) => ["--set", setting])
    const broker = await startPeer("image", () => ({
      command: "buildah",
      args: [...storage, ...run(...Entrypoint, ...Cmd, ...settings)],
      isReady: (output) => output.includes("serving")
    }))
    onTestFinished(broker.stop)
    const client = await connectAsync(`mqtt://127.0.0.1:${port}`)
    await client.publishAsync("kept", "hello", { qos: 1, retain: true })
    expect(await new Promise((resolve) => client.subscribe("kept").on("message", (_, got) => resolve(String(got))))).toBe("hello")
    await client.endAsync()
  })

  it("has the operator where the chart starts it, and the optional binaries", () => {
    const { stderr, stdout } = buildah(...run("node", "/opt/effectmq/operator.mjs"))
    expect(stdout + stderr).toContain("KUBERNETES_SERVICE_HOST")
    expect(buildah(...run("node", "-e", 'require("/opt/effectmq/node_modules/@matrixai/quic-linux-x64")')).status).toBe(0)
    expect(buildah(...run("node", "-e", 'require("/opt/effectmq/node_modules/@koromix/koffi-linux-x64")')).status).toBe(0)
  })
})
