/**
 * A broker loads each chunk of the bundle in one turn of its event loop, so no chunk of its start may be large.
 */
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs"
import { expect, it } from "vitest"

const chunkBytesMax = 400_000

const folder = new URL("../dist/bundle/", import.meta.url)
const textOf = (name: string) => readFileSync(new URL(name, folder), "utf8")

/** The entries that import their chunks in steps, with these chunks and their own code. */
const filesOfStart = (): ReadonlyArray<string> => {
  const bodies = readdirSync(folder).filter((name) => name.endsWith(".body.js"))
  const chunks = bodies.flatMap((body) => textOf(body.replace(".body", "")).match(/chunk-\w+\.js/g) ?? [])
  return [...new Set([...bodies, ...chunks])]
}

it("a start loads only small chunks; .ci/loadInSteps.mjs lists where large ones are cut", () => {
  const files = filesOfStart()
  expect(files.length).toBeGreaterThan(2)
  const large = files.filter((name) => statSync(new URL(name, folder)).size > chunkBytesMax)
  const modulesOf = (name: string) => textOf(name).match(/^\/\/ \S+\.js$/gm)
  expect(large.map(modulesOf)).toEqual([])
})

it("a start loads neither the other commands nor the libraries for patterns", () => {
  const modules = filesOfStart().flatMap((name) => textOf(name).match(/^\/\/ \S+\.c?js$/gm) ?? [])
  expect(modules).toContain("// services/cli/dist/commands/Start.js")
  expect(modules.filter((line) => /commands\/(?!Start)|re2js|regexpp|opentelemetry/.test(line))).toEqual([])
})

it("the bundle has only the used exports of Effect's modules; `const { Int } = Schema` would keep them all", () => {
  const names = filesOfStart().flatMap((name) => textOf(name).match(/(?<=^var )\w+(?=_exports\d* = \{\})/gm) ?? [])
  expect(names.filter((name) => existsSync(new URL(`../../../node_modules/effect/src/${name}.ts`, import.meta.url)))).toEqual([])
})
