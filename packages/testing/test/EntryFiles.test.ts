/**
 * Processes that are entry files. Node itself is the reference for how their modules behave.
 */
import { execFileSync } from "node:child_process"
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from "node:fs"
import { hasSubscribers } from "node:diagnostics_channel"
import http from "node:http"
import Module from "node:module"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import process from "node:process"
import { expect, it, onTestFinished } from "vitest"
import { problemOfEntry } from "../src/application/modules/EntryProgram.js"
import { simulateJob } from "./simulateJob.js"

type Files = Readonly<Record<string, string>>

/** Returns the path of the first file. */
const written = (files: Files): string => {
  const folder = realpathSync(mkdtempSync(join(tmpdir(), "effectmq-entry-")))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true })
    writeFileSync(join(folder, name), text)
  }
  return join(folder, Object.keys(files)[0])
}

const textsOf = (lines: ReadonlyArray<string>) => lines.map((line) => line.replace(/^\S+ job: /, ""))

const dualPackage = {
  "node_modules/dual/package.json": '{ "exports": { "import": "./a.mjs", "require": "./b.js" } }',
  "node_modules/dual/a.mjs": 'export default "imported"',
  "node_modules/dual/b.js": 'module.exports = "required"'
}

it.each<readonly [string, Files]>([
  [
    "all forms of import and export",
    {
      "main.mjs": `#!/usr/bin/env node
      console.log("last", this, typeof module)
      import anonymous, { count, add,
        "a b" as spaced, rest } from "./all.mjs"
      import * as all from "./all.mjs"
      import data from "./data.json" with { type: "json" }
      add()
      console.log(anonymous.name, count, spaced, rest, data, all.space.default, Object.keys(all).sort().join())
      console.log(new Error().stack.match(/main.mjs:\\d+/)[0], import.meta.url, process.argv.slice(1).join())`,
      "all.mjs": `export let count = 0; export function add() { count++ }
      export default class {}
      [0].forEach(() => console.log("first"))
      export const { a: [b = 1], ...rest } = { a: [], c: 2 }
      export { b as "a b" }; export * from "./old.cjs"; export * as space from "./sum.mjs"; export { default as sum } from "./sum.mjs"`,
      "sum.mjs": "export default (1, 2)",
      "old.cjs": "exports.old = 1; exports.count = 9",
      "data.json": "[1]"
    }
  ],
  [
    "TypeScript",
    {
      "main.ts": `import type { Absent } from "./absent.ts"
      import { twice, type Count } from "./twice.mts"; import old from "./old.cts"
      const count: Count = twice<Absent>(old.one)
      console.log(count, new Error().stack!.match(/main.ts:\\d+/)![0])`,
      "twice.mts": "export type Count = number; export const twice = <A>(value: number): Count => 2 * value",
      "old.cts": "const one: number = 1; module.exports = { one }",
      "package.json": '{ "type": "module" }'
    }
  ],
  [
    "cycles and top-level await",
    {
      "main.mjs": `import "./slow.mjs"; import "./cycle.mjs"
      export function hoisted() { return "hoisted" }
      for (const name of ["./bad.mjs", "./bad.mjs", "./none.mjs"]) await import(name).catch((error) => console.log(error.code))`,
      "slow.mjs": 'await new Promise((resolve) => setTimeout(resolve, 5)); console.log("slow")',
      "cycle.mjs": 'import { hoisted } from "./main.mjs"; console.log(hoisted())',
      "bad.mjs": 'console.log("once"); throw { code: "bad" }'
    }
  ],
  [
    "packages, from ESM",
    {
      "main.js": `import { createRequire } from "node:module"; import dual from "dual"; import old, { named } from "#old"
      const require = createRequire(import.meta.url)
      console.log(dual, require("dual"), old.default, named, old === require("./old.cjs"), import.meta.resolve("dual"))`,
      "package.json": '{ "type": "module", "imports": { "#old": "./old.cjs" } }',
      "old.cjs": "exports.__esModule = true; exports.default = 1; exports.named = 2",
      ...dualPackage
    }
  ],
  [
    "CommonJS",
    {
      "main.js": `exports.early = 1
      console.log(require.main === module, module.parent, require("./folder"), require("dual"), __dirname)
      try { require("absent") } catch (error) { console.log(error.code) }
      import("dual").then((dual) => setTimeout(console.log, 5, dual.default))
      return`,
      "folder/index.js": 'module.exports = [require("../main").early, require.main === module]',
      ...dualPackage
    }
  ],
  [
    "reads of files",
    {
      "main.mjs": `import fs from "node:fs"; import { readFile, readdir, stat } from "node:fs/promises"; import { promisify } from "node:util"
      const file = new URL("text", import.meta.url)
      console.log(await readFile(file, "utf8"), (await stat(file)).size, await readdir(new URL(".", file)))
      console.log(await promisify(fs.readFile)(file), await promisify(fs.exists)(file))
      await readFile(new URL("absent", file)).catch(({ code }) => console.log(code))
      for await (const part of fs.createReadStream(file, { start: 1, highWaterMark: 2 })) console.log(part)`,
      text: "hello"
    }
  ]
])("behaves as in Node: %s", async (_, files) => {
  const entry = written(files)
  const { isDone, lines, violations } = await simulateJob({ entry, args: ["word"] })
  const expected = execFileSync(process.execPath, ["--no-warnings", entry, "word"], { encoding: "utf8", env: {} })
  expect([violations, textsOf(lines).join("\n"), isDone]).toEqual([[], expected.trim(), true])
})

it("each start has its own modules, packages, globals and environment", async () => {
  const entry = written({
    "main.mjs": `import counter from "counter"
      globalThis.seenByEntry = (globalThis.seenByEntry ?? 0) + 1
      setTimeout(() => { console.log(++counter.count, counter.name, seenByEntry); process.exitCode = 2 }, 10)`,
    "node_modules/counter/index.js": "module.exports = { count: 0, name: process.env.NAME }"
  })
  const { isDone, lines } = await simulateJob({ entry, env: { NAME: "own" } }, 2)
  const start = ["1 own 1", "exits because it had set process.exitCode to 2"]
  expect([isDone, textsOf(lines), "seenByEntry" in globalThis]).toEqual([false, [...start, ...start], false])
})

it.each([
  ['require("fs").mkdirSync(__dirname + "/logs")', /mkdirSync\(.*logs\)/],
  ['require("net").connect(__dirname + "/socket")', /connected to .*socket/],
  ['require("crypto").pbkdf2("a", "b", 1, 4, "sha256", () => {})', /call of pbkdf2/]
])("the refusal of %s names the call and the library", async (code, call) => {
  const entry = written({ "main.cjs": 'require("@some/library")', "node_modules/@some/library/index.js": code })
  const [violation] = (await simulateJob({ entry }, 1)).violations
  expect(violation).toMatch(call)
  expect(violation).toMatch(/by the package @some\/library at .*index\.js:1\.$/)
})

it("explains why a file cannot be loaded", () => {
  expect(problemOfEntry({ entry: "absent.js" })).toMatch(/Cannot find module .*absent\.js/)
  expect(problemOfEntry({ entry: written({ "main.tsx": "" }) })).toContain("name its compiled entry file")
  expect(problemOfEntry({ entry: written({ "main.ts": "enum Colour { red }" }) })).toMatch(/main\.ts: .*enum/)
  expect(problemOfEntry({ entry: written({ "main.mjs": "\nlet let" }) })).toMatch(/main\.mjs: .*\(2:4\)/)
})

it("the patches of Node's modules apply only to the start that has made them", async () => {
  const entry = written({
    "main.cjs": `const http = require("node:http")
      const places = [[http, "request"], [http.Server.prototype, "emit"], [require("module").prototype, "require"], [globalThis, "fetch"]]
      const depthOf = (one) => (one.inner === undefined ? 0 : 1 + depthOf(one.inner))
      for (const [target, name] of places) {
        const inner = target[name]
        target[name] = Object.assign(function (...all) { return inner.apply(this, all) }, { inner })
      }
      setTimeout(() => { console.log(places.map(([target, name]) => depthOf(target[name])).join()); process.exitCode = 2 }, 10)`
  })
  const functions = () => [http.request, http.Server.prototype.emit, Module.prototype.require, fetch]
  const before = functions()
  const { lines } = await simulateJob({ entry }, 2)
  expect(textsOf(lines).filter((line) => !line.startsWith("exits"))).toEqual(["1,1,1,1", "1,1,1,1"])
  expect(functions()).toEqual(before)
})

it("the subscriptions to diagnostics channels end with the start that has made them", async () => {
  const entry = written({
    "main.cjs": `const { channel, subscribe, unsubscribe } = require("node:diagnostics_channel")
      const left = () => console.log("left")
      subscribe("entry-test", (text) => console.log(text))
      channel("entry-test").subscribe(left)
      setTimeout(() => unsubscribe("entry-test", left), 5)
      setTimeout(() => { channel("entry-test").publish("heard"); process.exitCode = 2 }, 10)`
  })
  const { lines } = await simulateJob({ entry }, 2)
  expect(textsOf(lines).filter((line) => !line.startsWith("exits"))).toEqual(["heard", "heard"])
  expect(hasSubscribers("entry-test")).toBe(false)
})
