/**
 * Copies the manual into the folder that the generator reads. Pages keep their paths in the repository, so their links stay valid.
 * A linked file that is not a page is published as plain text, so the site needs no host of the source code.
 */
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs"
import { dirname, join, posix } from "node:path"
import { fileURLToPath } from "node:url"

const root = fileURLToPath(new URL("../..", import.meta.url))

export const read = (path) => readFileSync(join(root, path), "utf8")

export const titleOf = (page) => /^# (.*)/m.exec(read(page))[1].replaceAll("`", "")

const filesBelow = (folder) =>
  readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = `${folder}/${entry.name}`
    if (path === "docs/site" || entry.name === "node_modules") return []
    return entry.isDirectory() ? filesBelow(path) : [path]
  })

/** Matches code too, so that text in code is not taken for a link. */
const linkPattern = /^ *```[\s\S]*?^ *```|`[^`\n]*`|\]\((?![a-z]+:)([^)\s#]+)(#[^)\s]*)?\)/gm

/** `generated` has texts by path, which add or replace pages. Returns the links to files that do not exist. */
export const stagePages = (folder, generated) => {
  const committed = ["README.md", "CHANGELOG.md", "CONTRIBUTING.md", ...filesBelow("docs").filter((path) => path.endsWith(".md"))]
  const pages = [...new Set([...committed, ...generated.keys()])]
  const stagedPathOf = (page) => (page === "README.md" ? "index.md" : page)
  const deadLinks = []

  const write = (path, text) => {
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    writeFileSync(join(folder, path), text)
  }

  /** Stages the target if necessary, and returns its address in the site. */
  const publish = (target, anchor) => {
    if (pages.includes(target)) return `/${stagedPathOf(target)}${anchor}`
    if (statSync(join(root, target)).isDirectory()) {
      const index = posix.join(target, "index.md")
      const items = filesBelow(posix.dirname(index)).map(
        (path) => `- [${pages.includes(path) ? titleOf(path) : path}](${publish(path, "")})`
      )
      write(index, `# ${target}\n\n${items.join("\n")}\n`)
      return `/${index}`
    }
    // Many servers hide folders that begin with a dot.
    const path = `files/${target.replace(/^\./, "")}${/\.(png|svg)$/.test(target) ? "" : ".txt"}`
    cpSync(join(root, target), join(folder, "public", path))
    return `/${path}`
  }

  for (const page of pages) {
    const text = (generated.get(page) ?? read(page))
      .replace(/<img src="(.*?)".*? alt="(.*?)">/g, "![$2]($1)")
      .replace(linkPattern, (match, link, anchor = "") => {
        if (link === undefined) return match
        const target = posix.join(posix.dirname(page), link)
        if (generated.has(target) || (!target.startsWith("..") && existsSync(join(root, target))))
          return `](${publish(target, anchor)})`
        deadLinks.push(`${page}: ${link}`)
        return match
      })
    write(stagedPathOf(page), text)
  }
  return deadLinks
}
