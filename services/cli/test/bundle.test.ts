/**
 * The bundled command, and the cache of its compiled code.
 */
import { chmodSync, cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs"
import { execFileSync, spawn } from "node:child_process"
import { once } from "node:events"
import { tmpdir } from "node:os"
import { join } from "node:path"
import process from "node:process"
import { fileURLToPath } from "node:url"
import { expect, it, onTestFinished } from "vitest"
import { CodeCache, filesMax } from "../src/launcher/CodeCache.js"

const bundled = (name: string) => fileURLToPath(new URL(`../dist/bundle/${name}`, import.meta.url))

const newCache = () => {
  const parent = mkdtempSync(join(tmpdir(), "effectmq-cache-"))
  onTestFinished(() => rmSync(parent, { recursive: true }))
  const env = { NODE_COMPILE_CACHE: parent }
  return { cache: CodeCache.open(env) as CodeCache, env, parent }
}

it("the bundle has only the used exports of Effect's modules; `const { Int } = Schema` would keep them all", () => {
  const names = readFileSync(bundled("command.cjs"), "utf8").match(/(?<=var\s)\w+(?=_exports\d*=\s?\{\})/g) ?? []
  expect(names.length).toBeGreaterThan(0)
  expect(names.filter((name) => ["Effect", "Layer", "Schema", "Stream"].includes(name))).toEqual([])
})

it("a broker stores its compiled code, and the next start accepts it", async () => {
  const { cache, env, parent } = newCache()
  const off = ["mqtt.ws", "kafka.tcp", "amqp.tcp", "amqp.http", "registry.http"].map((name) => `${name}.enabled=false`)
  const settings = [...off, "mqtt.tcp.port=0", "admin.http.port=0"].flatMap((setting) => ["--set", setting])
  const words = ["--max-old-space-size=900", bundled("main.js"), "start", "--data-dir", join(parent, "data"), ...settings]
  const filesAfterStart = async () => {
    const broker = spawn(process.execPath, words, { env })
    onTestFinished(() => void broker.kill())
    let output = ""
    for (const stream of [broker.stdout, broker.stderr]) stream.on("data", (chunk) => (output += chunk))
    await expect.poll(() => output, { timeout: 60_000 }).toContain("tcpCarrier")
    broker.kill()
    await once(broker, "close")
    return readdirSync(cache.folder).map((name) => statSync(join(cache.folder, name)).mtimeMs)
  }
  const stored = await filesAfterStart()
  expect(stored).toHaveLength(1)
  expect(await filesAfterStart()).toEqual(stored)
}, 120_000)

it("a patched script runs its new code, although its length is the same", () => {
  const { env, parent } = newCache()
  const [main, script] = [join(parent, "main.mjs"), join(parent, "command.cjs")]
  cpSync(bundled("main.js"), main)
  const outputOf = (word: string) => {
    writeFileSync(script, `(function () { console.log("${word}") })`)
    return execFileSync(process.execPath, [main], { env, encoding: "utf8" })
  }
  expect([outputOf("old"), outputOf("new")]).toEqual(["old\n", "new\n"])
})

it("the cache ignores a damaged file, and keeps a limited number", () => {
  const { cache } = newCache()
  for (let at = 0; at < 2 * filesMax; at++) cache.write(`code-${at}`, Buffer.from("code"))
  cache.write("last", Buffer.from("code"))
  expect([readdirSync(cache.folder).length, String(cache.read("last"))]).toEqual([filesMax, "code"])
  writeFileSync(join(cache.folder, "last"), "x", { flag: "a" })
  expect(cache.read("last")).toBeUndefined()
})

it("the cache is not used if it is turned off, or if others could write to its folder", () => {
  const { cache, env, parent } = newCache()
  expect(CodeCache.open({ ...env, NODE_DISABLE_COMPILE_CACHE: "1" })).toBeUndefined()
  chmodSync(cache.folder, 0o777)
  expect(CodeCache.open(env)).toBeUndefined()
  rmSync(cache.folder, { recursive: true })
  symlinkSync(parent, cache.folder)
  expect(CodeCache.open(env)).toBeUndefined()
})
