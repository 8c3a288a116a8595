/**
 * What the README and docs/how-to/install.md promise to somebody who has no clone: npm installs the broker and the libraries into an
 * empty project, without a compiler, and they run there.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { execPath } from "node:process"
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from "vitest"
import { isFull } from "../support/Full.js"
import { freePort } from "../support/BrokerProcess.js"
import { hasTool, Tool } from "../support/Tool.js"
import { checkBesideOtherEffect } from "./checkBesideOtherEffect.js"
import { bundlerPackages, checkBundlers } from "./checkBundlers.js"
import { checkDeviceRegistry, checkReadme } from "./checkDeviceRegistry.js"
import { checkLauncher } from "./checkLauncher.js"
import { checkManual, toolsOfManual } from "./checkManual.js"
import { checkNotices } from "./checkNotices.js"
import { checkPromisedPaths } from "./checkPromisedPaths.js"
import { compiler, hasRegistry, npm, pnpm, Project, root } from "./Project.js"

/** Without `effect`, whose size of about 80 MB we do not control. */
const installedBytesMax = 80 * 1024 * 1024

/** The sum of the sizes of its files, which does not depend on the block size of the file system. */
const sizeBytesOf = (folder: string): number =>
  readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .reduce((sum, { name, parentPath }) => sum + statSync(join(parentPath, name)).size, 0)

describe.runIf(hasRegistry())("in an empty project", () => {
  let tarballs: string
  let project: Project
  beforeAll(async () => {
    tarballs = mkdtempSync(join(tmpdir(), "effectmq-tarballs-"))
    await npm(root, "pack", "--pack-destination", tarballs)
  })
  afterAll(() => rmSync(tarballs, { recursive: true, force: true }))
  beforeEach(() => {
    project = new Project()
  })
  afterEach(() => project.remove())

  const tarball = (name: string) =>
    join(tarballs, readdirSync(tarballs).find((file) => new RegExp(`^${name}-\\d`).test(file)) ?? name)

  describe("one tarball", () => {
    let installed: Project
    beforeAll(async () => {
      installed = new Project()
      await installed.install(tarball("effectmq"), ...toolsOfManual)
    })
    afterAll(() => installed.remove())

    it("brings no package with an install script", async () => {
      await project.install(tarball("effectmq"), "--package-lock-only")
      expect(project.read("package-lock.json")).toContain("node_modules/snappy")
      expect(project.read("package-lock.json")).not.toContain("hasInstallScript")
    })

    it("gives a broker that delivers", async () => {
      expect(await installed.serves()).toBe("hello")
      expect(installed.mcpTools()).toContain("doctor")
      await checkLauncher(installed)
    })

    it("runs the code of the manual", () => checkManual(installed))

    it("has every promised path and licence", async () => {
      await checkPromisedPaths(installed)
      checkNotices(installed)
      checkReadme(installed.folder)
    })
  })

  it.runIf(isFull).each(["3.22.6", "4.1.5"])(
    "beside Effect %s, the brokers work, and the libraries name their release",
    async (version) => {
      await project.install("--save-exact", `effect@${version}`)
      await project.install(tarball("effectmq"))
      expect(await project.serves()).toBe("hello")
      await checkBesideOtherEffect(project)
    }
  )

  it.runIf(isFull)("the embedded broker runs as CommonJS, and after esbuild and webpack", async () => {
    await project.install(tarball("effectmq"), ...bundlerPackages)
    await checkBundlers(project)
  })

  it.runIf(isFull)("the libraries ask for Effect 4 under pnpm too", async () => {
    await pnpm(project.folder, "add", "effect@3.22.6", tarball("effectmq"))
    await checkBesideOtherEffect(project)
  })

  it.runIf(isFull)(
    "with pnpm, the tarball delivers, runs the manual and has every promised path",
    { timeout: 900_000 },
    async () => {
      await pnpm(project.folder, "add", tarball("effectmq"), ...toolsOfManual, "mqtt@5")
      expect(await project.serves()).toBe("hello")
      await checkManual(project)
      await checkPromisedPaths(project)
      await checkDeviceRegistry(project.folder)
    }
  )

  it.runIf(isFull)(
    "the steps of the Dockerfile make a container's files, in which the broker starts and is healthy",
    async () => {
      const place = project.folder
      const inside = (text: string) => text.replace(/(?<![\w.:])\/(opt|data)\b/g, `${place}/$1`)
      const instructions = readFileSync(join(root, "docs", "how-to", "Dockerfile"), "utf8")
        .split("\n")
        .filter((line) => /^[A-Z]/.test(line))
        .map((line) => /^(\w+) (.*)$/.exec(line)?.slice(1) as [string, string])
      // There need be no user `node` here.
      project.write("chown", "#!/bin/sh\n")
      let path = `${place}:${process.env["PATH"]}`
      const sh = (script: string, cwd: string) =>
        Tool.run("env", [`PATH=${path}`, "sh", "-ec", `chmod +x ${place}/chown; cd ${cwd}; ${script}`], undefined, 300_000)
      // npm would install into the nearest folder that has a manifest, and a container has none.
      await sh("rm package.json", place)
      let folder = place
      const command: Array<string> = []
      let health: Array<string> = []
      for (const [name, text] of instructions) {
        if (name === "WORKDIR") {
          folder = inside(text)
          await sh(`mkdir -p ${folder}`, place)
        } else if (name === "COPY") await sh(`cp ${tarball("effectmq")} .`, folder)
        else if (name === "RUN") await sh(inside(text), folder)
        else if (name === "ENV") path = inside(text).replace("PATH=", "").replace("$PATH", path)
        else if (name === "HEALTHCHECK") health = JSON.parse(text.replace(/^.*?CMD /, "")) as Array<string>
        else if (name === "ENTRYPOINT" || name === "CMD") command.push(...(JSON.parse(inside(text)) as Array<string>))
      }
      // Under `npm run`, the clone's own command is on the path too.
      expect(await sh("command -v effectmq", place)).toContain(folder)
      // The project's clients use the same installation.
      await sh(`ln -s ${folder}/node_modules .`, place)
      const [admin, mqtt] = [await freePort(), await freePort()]
      const others = ["MQTT_WS", "KAFKA_TCP", "AMQP_TCP"].map((listener) => `EFFECTMQ_${listener}_ENABLED=false`)
      const settings = [`EFFECTMQ_ADMIN_HTTP_PORT=${admin}`, `EFFECTMQ_MQTT_TCP_PORT=${mqtt}`, ...others]
      const broker = new Tool("env", [`PATH=${path}`, ...settings, ...command])
      try {
        await broker.says(/ serves /)
        const [node = "", ...check] = health.map((word) => word.replace("9644", String(admin)))
        await Tool.run(node, check)
        expect(await project.delivers(mqtt)).toBe("hello")
      } finally {
        broker.kill()
        await broker.exited
      }
    }
  )

  it("the tarball brings the broker of docs/how-to/testing.md for tests of node:test, with its types", async () => {
    const page = readFileSync(join(root, "docs", "how-to", "testing.md"), "utf8")
    const setUp = /```js\n(import \{ after, before, test \}[\s\S]*?)```/.exec(page)?.[1]
    const imported = /import \{ startTestBroker \} from .*/.exec(page)?.[0]
    await project.install("--save-dev", tarball("effectmq"), "mqtt@5")
    const modules = join(project.folder, "node_modules")
    expect(sizeBytesOf(modules) - sizeBytesOf(join(modules, "effect"))).toBeLessThan(installedBytesMax)
    project.write(
      "lamp.test.mjs",
      `${imported}
import { equal } from "node:assert/strict"
import mqtt from "mqtt"
${setUp}
test("a lamp says that it is on", async () => {
  const lamp = await mqtt.connectAsync(broker.url)
  await lamp.publishAsync("lamps/1/state", "on", { qos: 1 })
  equal((await broker.waitFor("lamps/1/state"))[0].payload.toString(), "on")
  await lamp.endAsync()
})
`
    )
    expect(await Tool.run(execPath, ["--test", join(project.folder, "lamp.test.mjs")])).toMatch(/pass 1\n/)
    project.write("lamp.ts", `${imported}\nexport const url: Promise<string> = startTestBroker().then((broker) => broker.url)\n`)
    const typeRoots = [join(root, "node_modules", "@types")]
    const compilerOptions = { strict: true, noEmit: true, module: "nodenext", types: ["node"], typeRoots }
    project.write("tsconfig.json", JSON.stringify({ compilerOptions, files: ["lamp.ts"] }))
    await Tool.run(execPath, [...compiler, "-p", project.folder])
  })

  it.runIf(isFull)(
    "the commands of the unit for systemd start the broker, have it read its settings again, and stop it",
    async () => {
      await project.install(tarball("effectmq"))
      const file = join(root, "docs", "how-to", "effectmq.service")
      if (hasTool("systemd-analyze")) await Tool.run("systemd-analyze", ["verify", file])
      const unit = readFileSync(file, "utf8")
      const start = /^ExecStart=(.*)$/m.exec(unit)?.[1]?.replace("/var/lib", project.folder).split(" ") ?? []
      const reload = /^ExecReload=\/bin\/kill -(\w+) \$MAINPID$/m.exec(unit)?.[1]
      const listeners = ["MQTT_TCP", "MQTT_WS", "KAFKA_TCP", "AMQP_TCP", "ADMIN_HTTP"]
      const settings = listeners.map((listener) => `EFFECTMQ_${listener}_PORT=0`)
      const path = `PATH=${join(project.folder, "node_modules", ".bin")}:${process.env["PATH"]}`
      const broker = new Tool("env", [path, ...settings, ...start])
      try {
        await broker.says(/ serves /)
        broker.kill(`SIG${reload}` as NodeJS.Signals)
        await broker.says(/configuration read again/)
        broker.kill()
        expect(await broker.exited).toBe(0)
      } finally {
        broker.kill("SIGKILL")
      }
    }
  )

  // npm clones the repository and installs all of its tools, to pack what is committed.
  it.runIf(isFull)("the package from git delivers, and runs the code of the manual", { timeout: 900_000 }, async () => {
    await project.install(`git+file://${root}`, ...toolsOfManual)
    expect(await project.serves()).toBe("hello")
    await checkManual(project)
  })
})
