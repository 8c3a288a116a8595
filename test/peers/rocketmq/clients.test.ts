/**
 * The same Java programs against EffectMQ and Apache RocketMQ: the classic client, the starter of Spring Boot, and the 5.x client.
 * EffectMQ is given access keys, and TLS for the classic and the 5.x client.
 */
import { execFile } from "node:child_process"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { promisify } from "node:util"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { makeCertificates } from "../../support/Certificates.js"
import { startPeer } from "../PeerProcess.js"
import { configureApache, javaArguments } from "./apache.mjs"

interface Target {
  readonly nameServer: string
  /** Where it serves TLS. */
  readonly tlsNameServer?: string
  /** The first arguments of `Grpc`. */
  readonly grpc: ReadonlyArray<string>
  readonly key: ReadonlyArray<string>
  stop(): Promise<unknown>
}

const quick = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]

const effectmq = async (): Promise<Target> => {
  const [port, tlsPort] = [await freePort(), await freePort()]
  const files = makeCertificates()
  const tls = { "rocketmq.tls.port": tlsPort, "rocketmq.tls.certFile": files.certFile, "rocketmq.tls.keyFile": files.keyFile }
  const settings = { "rocketmq.enabled": true, "rocketmq.tcp.port": port, "rocketmq.transactions.checkAfterMs": 2000, ...tls }
  const broker = await BrokerProcess.start({ settings })
  const api = async (method: string, path: string, body: object) =>
    JSON.parse(await (await fetch(`${broker.adminUrl}/api/v1/${path}`, { method, body: JSON.stringify(body) })).text())
  await api("PUT", "rocketmq-groups/g-ordered", { ordered: true })
  await api("PUT", "users/java", { password: "a password" })
  const { accessKey, secretKey } = await api("POST", "access-keys", { user: "java" })
  return {
    nameServer: `127.0.0.1:${port}`,
    tlsNameServer: `127.0.0.1:${tlsPort}`,
    grpc: [`127.0.0.1:${tlsPort}`, "true"],
    key: [accessKey, secretKey],
    stop: async () => {
      await broker.remove()
      files.remove()
      expect(broker.output.split("\n").filter((line) => /is refused|"error"/.test(line))).toEqual([])
    }
  }
}

const apache = async (): Promise<Target> => {
  const [nameServer, broker, replication] = [await freePort(), await freePort(), await freePort()]
  const [grpc, proxy] = [await freePort(), await freePort()]
  // A topic that its first message creates reaches the name server later, and creations wait for each other.
  const classic = "first plain batch filters ordered delayed halves retries broadcast pull shared".split(" ")
  const topics = [...classic, "spring", "g-simple", "g-push", "g-ordered", "g-delayed", "g-halves"]
  const { stop } = await startPeer("rocketmq", (folder) => {
    // By default it drops a transaction after 15 checks, also if no producer was reached, and refuses a send that has waited 200 ms.
    const transactions = { transactionTimeOut: 2000, transactionCheckInterval: 2000, transactionCheckMax: 1000 }
    const patience = { brokerFastFailureEnable: false, osPageCacheBusyTimeOutMills: 60_000 }
    const more = { enablePropertyFilter: true, ...transactions, ...patience }
    configureApache(folder, { nameServer, broker, replication, grpc, proxy }, more)
    return {
      command: "java",
      args: [...quick, ...javaArguments("rocketmq", "AllInOne", folder), ...topics],
      env: { ROCKETMQ_HOME: folder },
      isReady: (output) => output.includes("all serve")
    }
  })
  return { nameServer: `127.0.0.1:${nameServer}`, grpc: [`127.0.0.1:${grpc}`, "false"], key: [], stop }
}

/** The lines that it prints for its cases. */
const run = async (peer: string, program: string, words: ReadonlyArray<string>, flags: ReadonlyArray<string> = []) => {
  const home = mkdtempSync(join(tmpdir(), "effectmq-java-"))
  const options = { maxBuffer: 2 ** 26, timeout: 240_000, killSignal: "SIGKILL" } as const
  const running = promisify(execFile)("java", [...quick, ...flags, ...javaArguments(peer, program, home), ...words], options)
  const { stdout } = await running.finally(() => rmSync(home, { recursive: true, force: true }))
  const lines = stdout.split("\n").flatMap((line) => (line.startsWith("> ") ? [line.slice(2)] : []))
  // At once, since a run that is cut short shows no differences.
  process.stderr.write(`${program}:\n${lines.join("\n")}\n`)
  return lines
}

describe.each([
  ["EffectMQ", effectmq],
  ["Apache RocketMQ", apache]
])("%s", (_, start) => {
  let target: Target
  beforeAll(async () => {
    target = await start()
  })
  afterAll(() => target?.stop())

  it("serves the classic client", async () => {
    const { key, nameServer, tlsNameServer } = target
    const flags = [`-Dtls.enable=${tlsNameServer !== undefined}`]
    expect(await run("rocketmq-spring", "Classic", [tlsNameServer ?? nameServer, ...key], flags)).toEqual([
      "batch [a, b, c]",
      "broadcast [all, all]",
      "delayed [level true, time true]",
      "filters [[m0, m3], [m1, m3]]",
      "ordered [0, 1, 2, 2, 3, 4]",
      "plain [[8000, tag, key, 7, red, true]]",
      "pull [[second], 0]",
      "retries [[retries 0, retries 1], [poison]]",
      "shared [[2, 2], [0, 4]]",
      "transactions [COMMIT_MESSAGE, UNKNOW]"
    ])
  })

  it("serves rocketmq-spring-boot-starter", async () => {
    const keys = ["producer", "consumer"].flatMap((side) =>
      target.key.map((value, index) => `--rocketmq.${side}.${index === 0 ? "access" : "secret"}-key=${value}`)
    )
    const words = [`--rocketmq.name-server=${target.nameServer}`, "--rocketmq.producer.group=spring-producer", ...keys]
    expect(await run("rocketmq-spring", "app.Spring", words)).toEqual(["spring paid book"])
  })

  it("serves the 5.x client", async () => {
    expect(await run("rocketmq-grpc", "Grpc", [...target.grpc, ...target.key])).toEqual([
      "delayed [due, true]",
      "ordered [a/1, b/1, b/2, c/1]",
      "push [x/1, x/2]",
      "simple [yes, tag, [key], 2, true, 2]",
      "transactions [commit, open]"
    ])
  })
})
