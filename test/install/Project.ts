/**
 * A project of somebody else: an empty folder far from this repository, with what npm installs into it. There is no compiler of C in it.
 */
import { execFile, execFileSync, spawnSync } from "node:child_process"
import { accessSync, constants, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { execPath } from "node:process"
import { fileURLToPath } from "node:url"
import { freePort, startMsMax } from "../support/BrokerProcess.js"
import { Tool } from "../support/Tool.js"

export const root = fileURLToPath(new URL("../../", import.meta.url))

/** The arguments with which Node runs the compiler. One checker takes about half the processor time of the default four. */
export const compiler = [join(root, "node_modules", "typescript", "bin", "tsc"), "--checkers", "1"]

/** npm sets variables for what it runs, as these tests are: the npm of the project must not hear of them. */
const environment = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(npm_|EFFECTMQ_|NODE_ENV$|VITEST)/i.test(name))),
  CC: "false",
  CXX: "false"
}

export const npm = (folder: string, ...args: ReadonlyArray<string>): Promise<string> =>
  new Promise((resolve, reject) => {
    const options = { cwd: folder, env: environment, maxBuffer: 1 << 26 }
    execFile("npm", [...args, "--no-audit", "--no-fund", "--prefer-offline"], options, (error, stdout, stderr) =>
      error === null ? resolve(stdout) : reject(new Error(`npm ${args.join(" ")}: ${stderr}${stdout}`))
    )
  })

export const pnpm = (folder: string, ...args: ReadonlyArray<string>): Promise<string> =>
  npm(folder, "exec", "--yes", "--call", ["pnpm", ...args].join(" "), "--package", "pnpm@12.32.0")

/** False, and said, where no registry answers. */
export const hasRegistry = (): boolean => {
  const { status } = spawnSync("npm", ["view", "effect", "version"], { env: environment, timeout: 30_000 })
  if (status !== 0) console.warn("did not run: the tests of installation need a registry of npm packages, and none answers")
  return status === 0
}

export class Project {
  readonly folder = mkdtempSync(join(tmpdir(), "effectmq-project-"))

  constructor() {
    this.write("package.json", JSON.stringify({ name: "somebodys-project", private: true, type: "module" }))
  }

  write(name: string, text: string): void {
    writeFileSync(join(this.folder, name), text)
  }

  read(name: string): string {
    return readFileSync(join(this.folder, name), "utf8")
  }

  install(...packages: ReadonlyArray<string>): Promise<string> {
    return npm(this.folder, "install", ...packages)
  }

  /** What `npx effectmq` runs. */
  effectmq(...args: ReadonlyArray<string>): Tool {
    // With pnpm the link is a shell script.
    accessSync(join(this.folder, "node_modules", ".bin", "effectmq"), constants.X_OK)
    return new Tool(execPath, [join(this.folder, "node_modules", "effectmq", "dist", "effectmq.js"), ...args])
  }

  /** Starts a broker on the project's data directory, by the command line that was installed. */
  start(mqttPort = 0, { warmsUp = false } = {}): Tool {
    const others = ["mqtt.ws", "kafka.tcp", "amqp.tcp"].map((listener) => `${listener}.enabled=false`)
    const settings = [...others, `mqtt.tcp.port=${mqttPort}`, "admin.http.port=0", `node.warmUp=${warmsUp}`]
    return this.effectmq("start", "--data-dir", join(this.folder, "data"), ...settings.flatMap((setting) => ["--set", setting]))
  }

  /** Starts a broker, and has it deliver a message. */
  async serves(): Promise<string> {
    const port = await freePort()
    const broker = this.start(port, { warmsUp: true })
    try {
      await broker.says(/ serves /, startMsMax)
      await broker.says(/http:\/\/127\.0\.0\.1:\d+/)
      const [admin = ""] = /http:\/\/127\.0\.0\.1:\d+/.exec(broker.stdout) ?? []
      const page = await (await fetch(admin)).text()
      if (!page.includes("<title>EffectMQ</title>")) throw new Error(`no dashboard: ${page.slice(0, 200)}`)
      return await this.delivers(port)
    } finally {
      broker.kill()
      await broker.exited
    }
  }

  /** What a subscriber gets of a message that is retained on the broker at that port. */
  async delivers(port: number, ...login: ReadonlyArray<string>): Promise<string> {
    const broker = ["--broker", `mqtt://127.0.0.1:${port}`, ...login]
    const published = this.effectmq("pub", ...broker, "--topic", "greeting", "--message", "hello", "--qos", "1", "--retain")
    if ((await published.exited) !== 0) throw new Error(published.stderr)
    const subscriber = this.effectmq("sub", ...broker, "--topic", "greeting", "--count", "1")
    if ((await subscriber.exited) !== 0) throw new Error(subscriber.stderr)
    return subscriber.stdout.trim()
  }

  /** The names of the tools that the installed `effectmq mcp` lists. This needs no broker. */
  mcpTools(): ReadonlyArray<string> {
    const input = `${JSON.stringify({ jsonrpc: "2.0", id: 1, method: "tools/list" })}\n`
    const command = join(this.folder, "node_modules", "effectmq", "dist", "effectmq.js")
    const output = execFileSync(execPath, [command, "mcp"], { env: environment, input, encoding: "utf8" })
    return JSON.parse(output).result.tools.map(({ name }: { readonly name: string }) => name)
  }

  remove(): void {
    rmSync(this.folder, { recursive: true, force: true })
  }
}
