/**
 * Stands in for a container runtime: runs the programs of our image as processes of this build, each on a loopback address of its own.
 */
import { type ChildProcess, spawn } from "node:child_process"
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { fileURLToPath } from "node:url"

const here = (path: string) => fileURLToPath(new URL(path, import.meta.url))

const programs: Readonly<Record<string, string>> = {
  effectmq: here("../../../services/cli/bin/effectmq.js"),
  "node /opt/effectmq/operator.mjs": here("../../../services/operator/dist/main.js")
}

export interface ContainerSpec {
  readonly name: string
  readonly ip: string
  readonly command?: ReadonlyArray<string> | undefined
  readonly args: ReadonlyArray<string>
  readonly env: Readonly<Record<string, string>>
}

export class Containers {
  readonly folder = mkdtempSync(join(tmpdir(), "effectmq-containers-"))
  /** The newest output, by name. */
  readonly logs = new Map<string, string>()
  private readonly running = new Set<ChildProcess>()
  private addresses = 0

  /** Never the same twice, as with pods. */
  nextIp(): string {
    const count = this.addresses++
    return `127.1.${count >> 7}.${(count & 127) + 1}`
  }

  volume(name: string): string {
    const path = join(this.folder, name)
    mkdirSync(path, { recursive: true })
    return path
  }

  setName(name: string, ip: string | undefined): void {
    const path = join(this.volume("names"), name)
    if (ip === undefined) rmSync(path, { force: true })
    else writeFileSync(path, ip)
  }

  run({ args, command = ["effectmq"], env, ip, name }: ContainerSpec): ChildProcess {
    const program = programs[command.join(" ")]
    if (program === undefined) throw new Error(`the image has no ${command.join(" ")}`)
    const child = spawn(process.execPath, ["--require", here("containerNetwork.cjs"), program, ...args], {
      env: { ...env, CONTAINER_IP: ip, CONTAINER_NAMES: this.volume("names") },
      stdio: ["ignore", "pipe", "pipe"]
    })
    for (const stream of [child.stdout, child.stderr]) {
      stream
        .setEncoding("utf8")
        .on("data", (text: string) => this.logs.set(name, ((this.logs.get(name) ?? "") + text).slice(-6000)))
    }
    this.running.add(child)
    return child.on("exit", () => this.running.delete(child))
  }

  async close(): Promise<void> {
    await Promise.all(Array.from(this.running, (child) => new Promise((resolve) => child.on("exit", resolve).kill("SIGKILL"))))
    rmSync(this.folder, { recursive: true, force: true })
  }
}
