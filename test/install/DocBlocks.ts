/**
 * The TypeScript blocks of the README and the manual, as files of a user's project.
 *
 * A block without imports continues the block before it. A relative import names a file of docs/examples or an example of test/sim.
 */
import { existsSync, readdirSync, readFileSync } from "node:fs"
import { basename, join } from "node:path"
import { root } from "./Project.js"

export interface DocBlock {
  /** Such as `docs-how-to-client-12`, for the block at line 12 of docs/how-to/client.md. */
  readonly name: string
  readonly code: string
}

/** The package `effectmq` has each library under the same path, without the @. */
export const fromOnePackage = (code: string): string => code.replaceAll('"@effectmq/', '"effectmq/')

const blocksOf = (page: string): ReadonlyArray<DocBlock> => {
  const text = readFileSync(join(root, page), "utf8")
  let previous = ""
  return Array.from(text.matchAll(/^ *```(?:ts|typescript)\b.*\n([\s\S]*?)^ *```/gm), ({ 1: code, index }) => {
    previous = /^ *import /m.test(code) ? code : previous + code
    const line = text.slice(0, index).split("\n").length
    return { name: `${page.replace(/\.md$/, "").replace(/\W/g, "-")}-${line}`, code: fromOnePackage(previous) }
  })
}

export const docBlocks = (): ReadonlyArray<DocBlock> => {
  const pages = readdirSync(join(root, "docs"), { recursive: true, encoding: "utf8" }).filter((path) => path.endsWith(".md"))
  // The site has copies and installed packages.
  const written = pages.filter((path) => !path.startsWith("site/"))
  return ["README.md", ...written.map((path) => `docs/${path}`)].flatMap(blocksOf)
}

/** The files that the blocks import, directly or not, by their names. */
export const importedFiles = (blocks: ReadonlyArray<DocBlock>): ReadonlyMap<string, string> => {
  const files = new Map<string, string>()
  const addImportsOf = (code: string) => {
    for (const [, module] of code.matchAll(/from "\.\/(.+)\.js"/g)) {
      const path = ["docs/examples", "test/sim"].map((folder) => join(root, folder, `${module}.ts`)).find(existsSync)
      if (path === undefined || files.has(basename(path))) continue
      const text = fromOnePackage(readFileSync(path, "utf8"))
      files.set(basename(path), text)
      addImportsOf(text)
    }
  }
  for (const { code } of blocks) addImportsOf(code)
  return files
}
