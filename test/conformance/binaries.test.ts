/**
 * A binary that does not load disables only its own feature.
 */
import { mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { connectAsync } from "mqtt"
import { expect, it, onTestFinished } from "vitest"
import { BrokerProcess } from "../support/BrokerProcess.js"
import { makeCertificates } from "../support/Certificates.js"

const hook = `const { dlopen } = process
process.dlopen = (module, path, ...rest) => {
  if (!new RegExp(process.env.LOADABLE).test(path)) throw new Error("no binary for this machine")
  return dlopen(module, path, ...rest)
}`

it("without any binary, a broker serves and has what it stored before a crash", async () => {
  const environment: Record<string, string> = { LOADABLE: "^$" }
  const broker = await BrokerProcess.prepare({ environment })
  onTestFinished(() => broker.remove())
  writeFileSync(join(broker.dataDir, "hook.cjs"), hook)
  environment.NODE_OPTIONS = `--require ${join(broker.dataDir, "hook.cjs")}`
  // As if RocksDB had been used before.
  mkdirSync(join(broker.dataDir, "rocksdb"))
  writeFileSync(join(broker.dataDir, "rocksdb", "CURRENT"), "")
  const topic = (name: string, body?: object) =>
    fetch(
      `${broker.adminUrl}/api/v1/topics/${name}`,
      body && { method: "PUT", headers: { "content-type": "application/json" }, body: JSON.stringify(body) }
    )
  const payload = "x".repeat(2000)
  for (const round of [0, 1]) {
    await broker.start()
    expect((await topic(`t${round}`, {})).ok).toBe(true)
    expect((await topic(`t${Math.max(0, round - 1)}`)).ok).toBe(true)
    const refused = await topic("rocks", { engine: "rocksdb" })
    expect([refused.ok, await refused.text()]).toEqual([false, expect.stringContaining("@nxtedition/rocksdb")])
    const client = await connectAsync(`mqtt://127.0.0.1:${broker.port}`)
    if (round === 0) await client.publishAsync("kept", payload, { qos: 1, retain: true })
    expect(await new Promise((resolve) => client.subscribe("kept").on("message", (_, got) => resolve(String(got))))).toBe(payload)
    await client.endAsync()
    await broker.kill9()
  }
}, 180_000)

it("without QUIC's binary, a broker that is to serve QUIC names the package and does not start", async () => {
  const tls = makeCertificates()
  const environment: Record<string, string> = { LOADABLE: "^(?!.*quic-linux)" }
  const broker = await BrokerProcess.prepare({ environment, tls, settings: { "mqtt.quic.enabled": true, "mqtt.quic.port": 0 } })
  onTestFinished(() => broker.remove().then(tls.remove))
  writeFileSync(join(broker.dataDir, "hook.cjs"), hook)
  environment.NODE_OPTIONS = `--require ${join(broker.dataDir, "hook.cjs")}`
  await expect(broker.start()).rejects.toThrow("QUIC needs Linux on x64 and the optional package @matrixai/quic-linux-x64")
})
