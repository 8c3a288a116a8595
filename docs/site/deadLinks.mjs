/**
 * Checks the links of the built site, because VitePress checks neither anchors nor the sidebar. Links to other hosts are not followed.
 */
import { readdirSync, readFileSync } from "node:fs"
import { join, sep } from "node:path"

export const deadLinksIn = (folder) => {
  const paths = new Set(readdirSync(folder, { recursive: true }).map((path) => `/${path.replaceAll(sep, "/")}`))
  const pages = [...paths].filter((path) => path.endsWith(".html"))
  const htmlByPage = new Map(pages.map((page) => [page, readFileSync(join(folder, page), "utf8")]))

  const isDead = (page, link) => {
    const { hash, pathname, protocol } = new URL(link, `file://${page}`)
    if (protocol !== "file:") return false
    const target = decodeURIComponent(pathname).replace(/\/$/, "/index.html")
    return hash === "" ? !paths.has(target) : !htmlByPage.get(target)?.includes(` id="${decodeURIComponent(hash.slice(1))}"`)
  }

  return [...htmlByPage].flatMap(([page, html]) =>
    Array.from(html.matchAll(/<(?:a|img)\b[^>]*? (?:href|src)="([^"]*)"/g), ([, link]) => link)
      .filter((link) => isDead(page, link))
      .map((link) => `${page}: ${link}`)
  )
}
