/**
 * The manual agrees with the tree: links lead somewhere, and the paths and messages that it quotes exist.
 */
import { existsSync } from "node:fs"
import { dirname, join, normalize } from "node:path"
import { describe, expect, it } from "vitest"
import { isProduct, paths, read, root } from "./Tree.js"

const pages = paths.filter((path) => path.endsWith(".md"))

const withoutCode = (text: string) => text.replace(/^(```|~~~)[\s\S]*?^\1/gm, "").replace(/`[^`\n]*`/g, "")

const anchorsOf = (text: string) =>
  text
    .replace(/^(```|~~~)[\s\S]*?^\1/gm, "")
    .split("\n")
    .filter((line) => /^#{1,6} /.test(line))
    .map((line) =>
      line
        .replace(/^#+ /, "")
        .replace(/[`*]|\[|\]\([^)]*\)/g, "")
        .trim()
        .toLowerCase()
        .replace(/[^\p{L}\p{N} _-]/gu, "")
        .replace(/ /g, "-")
    )

describe("pages", () => {
  it("link to what exists", () => {
    const broken = pages.flatMap((page) =>
      [...withoutCode(read(page)).matchAll(/\]\(([^)\s]+)\)/g)].flatMap((match) => {
        const link = match[1] as string
        if (/^[a-z]+:/.test(link)) return []
        const [file = "", anchor] = link.split("#")
        const target = file === "" ? page : normalize(join(dirname(page), file))
        if (!existsSync(join(root, target))) return [`${page}: ${link}`]
        if (anchor === undefined || !target.endsWith(".md")) return []
        return anchorsOf(read(target)).includes(anchor) ? [] : [`${page}: ${link} names no heading of ${target}`]
      })
    )
    expect(broken).toEqual([])
  })

  it("of the project are reached from the map", () => {
    const map = read("docs/README.md")
    const lost = pages
      .filter((page) => page.startsWith("docs/") && page !== "docs/README.md" && !page.startsWith("docs/adr/"))
      .filter((page) => !map.includes(page.slice("docs/".length)))
    expect(lost).toEqual([])
  })

  it("that a comment or a message names exist", () => {
    const missing = paths
      .filter((path) => /\.(ts|tsx|mjs|md|yaml)$/.test(path))
      .flatMap((path) =>
        Array.from(read(path).matchAll(/(?<![\w/])(?:\.\.\/)*(docs\/[\w./-]+\.md)/g), ([, page]) => ({ path, page }))
      )
      .filter(({ page = "" }) => !pages.includes(page))
    expect(missing).toEqual([])
  })
})

it("the README shows the example broker, which has 12 lines", () => {
  const example = read("docs/examples/three-protocols.ts")
  expect(read("README.md")).toContain(example)
  expect(example.trimEnd().split("\n")).toHaveLength(12)
})

it("the error messages that the manual explains are in the source", () => {
  const tables = read("docs/reference/error-messages.md")
  const messages = Array.from(tables.matchAll(/^\| `(.+?)` \|/gm), ([, message = ""]) => message)
  expect(messages.length).toBeGreaterThan(30)
  const code = paths.filter(isProduct).map((path) => read(path).replace(/^ *(\/\/|\/?\*).*$/gm, ""))
  const isInSource = (message: string) => {
    const pieces = message.split("…")
    return code.some((text) => pieces.every((piece) => text.includes(piece)))
  }
  expect(messages.filter((message) => !isInSource(message))).toEqual([])
})
