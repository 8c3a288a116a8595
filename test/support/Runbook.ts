/**
 * Follows the procedures of a page of the manual literally, with a process for each node. A code block says where its lines apply, in comments
 * such as `# On nodes 1 and 2:`. Only host names and the folder /mnt/backups are replaced. Commands other than `effectmq` run in the data directory.
 */
import { type ChildProcess, execSync, spawn } from "node:child_process"
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import type { ClusterStatus } from "@effectmq/schemas/admin/Cluster"
import { expect, onTestFailed, onTestFinished } from "vitest"
import { freePort } from "./BrokerProcess.js"
import { until } from "./Until.js"

const bin = fileURLToPath(new URL("../../services/cli/bin/effectmq.js", import.meta.url))
const waitMsMax = 120_000

export interface Run {
  readonly child: ChildProcess
  readonly ended: Promise<number | null>
  output: string
}

export class Runbook {
  readonly folder = mkdtempSync(join(tmpdir(), "effectmq-runbook-"))
  private readonly settingsByNode = new Map<number, Record<string, unknown>>()
  private readonly portsByHost = new Map<string, number>()
  private readonly serversByNode = new Map<number, Run>()
  private readonly page: string

  constructor(...pages: ReadonlyArray<string>) {
    this.page = pages.map((page) => readFileSync(new URL(`../../${page}`, import.meta.url), "utf8")).join("\n")
    onTestFailed(() => {
      for (const [nodeId, { output }] of this.serversByNode) console.log(`node ${nodeId}\n${output.slice(-5000)}`)
    })
    onTestFinished(async () => {
      await this.kill(...this.serversByNode.keys())
      rmSync(this.folder, { recursive: true, force: true })
    })
  }

  /** The port on loopback that stands for `<host>.example.com:9645`. */
  async portOf(host: string): Promise<number> {
    const port = this.portsByHost.get(host) ?? (await freePort())
    this.portsByHost.set(host, port)
    return port
  }

  /** Nodes on the hosts `broker-<id>`, not started. */
  async prepare(nodeIds: ReadonlyArray<number>, voters: ReadonlyArray<number>, settings: object = {}): Promise<void> {
    const listed: Array<string> = []
    for (const nodeId of voters) listed.push(`${nodeId}@127.0.0.1:${await this.portOf(`broker-${nodeId}`)}`)
    for (const nodeId of nodeIds) {
      this.configure(nodeId, {
        "node.id": nodeId,
        "node.host": `broker-${nodeId}`,
        "data.dir": this.dataDir(nodeId),
        "cluster.nodes": listed,
        "cluster.rpc.port": await this.portOf(`broker-${nodeId}`),
        "admin.http.port": await freePort(),
        "mqtt.tcp.port": await freePort(),
        "kafka.tcp.port": await freePort(),
        "amqp.tcp.port": await freePort(),
        "mqtt.ws.enabled": false,
        "amqp.http.enabled": false,
        "registry.http.enabled": false,
        ...settings
      })
    }
  }

  /** Changes the node's `node.yaml`. undefined removes a key. */
  configure(nodeId: number, changes: object): void {
    const settings = { ...this.settingsByNode.get(nodeId), ...changes }
    this.settingsByNode.set(nodeId, settings)
    mkdirSync(join(this.folder, String(nodeId)), { recursive: true })
    writeFileSync(join(this.folder, String(nodeId), "node.yaml"), JSON.stringify(settings))
  }

  dataDir(nodeId: number): string {
    return join(this.folder, String(nodeId), "data")
  }

  address(nodeId: number, listener: string): string {
    return `127.0.0.1:${this.settingsByNode.get(nodeId)?.[`${listener}.port`]}`
  }

  /** Runs `effectmq` on the node's machine. */
  spawn(nodeId: number, words: ReadonlyArray<string>, input = ""): Run {
    const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith("EFFECTMQ_"))
    const env = { ...Object.fromEntries(inherited), EFFECTMQ_ADMIN_URL: `http://${this.address(nodeId, "admin.http")}` }
    const child = spawn(process.execPath, [bin, ...words], { cwd: join(this.folder, String(nodeId)), env })
    const run: Run = { child, ended: new Promise((resolve) => child.on("close", resolve)), output: "" }
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (data) => (run.output += data))
    child.stdin.on("error", () => {}).end(input)
    if (words[0] === "start") this.serversByNode.set(nodeId, run)
    return run
  }

  async command(nodeId: number, line: string, input = ""): Promise<{ readonly code: number | null; readonly output: string }> {
    const run = this.spawn(nodeId, line.split(" "), input)
    return { code: await run.ended, output: run.output }
  }

  launch(nodeId: number): Run {
    return this.spawn(nodeId, ["start", "--config", "node.yaml"])
  }

  async kill(...nodeIds: ReadonlyArray<number>): Promise<void> {
    const runs = nodeIds.flatMap((nodeId) => this.serversByNode.get(nodeId) ?? [])
    for (const { child } of runs) child.kill("SIGKILL")
    await Promise.all(runs.map(({ ended }) => ended))
  }

  /** undefined unless the call succeeds. */
  async api<A>(nodeId: number, path: string, method = "GET", body?: object): Promise<A | undefined> {
    const request = { method, body: body === undefined ? null : JSON.stringify(body), signal: AbortSignal.timeout(30_000) }
    const answer = await fetch(`http://${this.address(nodeId, "admin.http")}${path}`, request).catch(() => undefined)
    return answer?.ok === true ? ((await answer.json().catch(() => ({}))) as A) : undefined
  }

  /** Until the nodes are ready and all groups are in one of the states. */
  async serving(nodeIds: ReadonlyArray<number>, states: ReadonlyArray<string> = ["online", "degraded"]): Promise<ClusterStatus> {
    let status: ClusterStatus | undefined
    await until(
      async () => {
        for (const nodeId of nodeIds) if ((await this.api(nodeId, "/health/ready")) === undefined) return false
        status = await this.api<ClusterStatus>(nodeIds[0] as number, "/api/v1/cluster")
        const { groups = [], stale = true } = status ?? {}
        return !stale && groups.length > 0 && groups.every(({ state }) => states.includes(state))
      },
      () => `nodes ${nodeIds} serve: ${JSON.stringify(status?.groups)}`,
      waitMsMax
    )
    return status as ClusterStatus
  }

  /** The code blocks below a heading. Each is a function that follows it, and answers what its commands have printed. */
  steps(heading: string): ReadonlyArray<() => Promise<string>> {
    const section = this.page.split(/^## /m).find((text) => text.startsWith(`${heading}\n`)) ?? ""
    const blocks = [...section.matchAll(/^```(\w+)\n([\s\S]*?)^```/gm)]
    expect(blocks.length, heading).toBeGreaterThan(0)
    return blocks.map(
      ([, language, text = ""]) =>
        () =>
          this.follow(language === "yaml", text)
    )
  }

  private async follow(isYaml: boolean, block: string): Promise<string> {
    let text = block.replaceAll("/mnt/backups", this.folder)
    for (const [address, host = ""] of block.matchAll(/([\w-]+)\.example\.com:9645/g))
      text = text.replace(address, `127.0.0.1:${await this.portOf(host)}`)
    let nodeIds: ReadonlyArray<number> = []
    let started: Array<number> = []
    let output = ""
    for (const line of text.trim().split("\n")) {
      if (line.startsWith("# On node")) nodeIds = (line.match(/\d+/g) ?? []).map(Number)
      for (const nodeId of line.startsWith("#") ? [] : nodeIds) {
        if (isYaml) this.configure(nodeId, settingOf(line))
        else if (!line.startsWith("effectmq ")) execSync(line, { cwd: this.dataDir(nodeId) })
        else if (line.startsWith("effectmq start ")) {
          this.spawn(nodeId, line.split(" ").slice(1))
          started.push(nodeId)
        } else {
          // An operator waits until the node that is asked has started.
          if (started.includes(nodeId)) {
            await this.serving(started)
            started = []
          }
          const result = await this.command(nodeId, line.replace(/^effectmq /, ""), "recover\n")
          expect(result.code, `${line}\n${result.output}`).toBe(0)
          output += result.output
        }
      }
    }
    return output
  }
}

const settingOf = (line: string): object => {
  const [key = "", value = ""] = line.split(": ")
  return { [key]: value.startsWith("[") ? value.slice(1, -1).split(", ") : JSON.parse(value) }
}
