/**
 * The pages are plain Markdown, as GitHub renders it. The sidebar follows the map in docs/README.md.
 */
import { posix } from "node:path"
import { miniSearch } from "../search.mjs"
import { read, titleOf } from "../stagePages.mjs"

const sidebarOf = (map) => {
  const sections = []
  let group
  for (const [, marks, heading, label, link] of map.matchAll(/^(#{2,3}) (.*)|\[([^\]]*)\]\(([^)#]+(?:\.md|\/))\)/gm)) {
    if (heading === undefined) {
      const page = posix.join("docs", link)
      group?.items.push({ text: page.endsWith("/") ? label : titleOf(page), link: `/${page}` })
      continue
    }
    group = { text: heading, collapsed: !/^(How-to guides|The first week)$/.test(heading), items: [] }
    const siblings = marks === "##" ? sections : sections.at(-1).items
    siblings.push(group)
  }
  return sections
}

/** GitHub's anchors, which the links in the pages use. */
const slugify = (heading) =>
  heading
    .trim()
    .toLowerCase()
    .replace(/[^\p{L}\p{N} _-]/gu, "")
    .replaceAll(" ", "-")

/** Gives each cell its column's heading, and each table its number of columns. The styles use them to stack a table that has no room. */
const labelTables = ({ tokens }) => {
  let [table, heads, column] = [undefined, [], 0]
  for (const [at, token] of tokens.entries()) {
    if (token.type === "table_open") [table, heads] = [token, []]
    if (token.type === "tr_open") column = 0
    if (token.type === "th_open") heads.push(tokens[at + 1].children.map(({ content }) => content).join(""))
    if (token.type === "td_open") token.attrSet("data-head", heads[column++])
    if (token.type === "table_close")
      table.attrSet("class", heads.length >= 5 ? "many-columns" : heads.length >= 3 ? "some-columns" : "")
  }
}

const addRules = ({ core, renderer: { rules }, utils: { escapeHtml } }) => {
  core.ruler.push("label-tables", labelTables)
  rules.table_open = (tokens, at, options, _, renderer) => renderer.renderToken(tokens, at, options)
  const { fence } = rules
  rules.fence = (tokens, at, ...rest) =>
    tokens[at].info === "mermaid" ? `<Diagram text="${encodeURIComponent(tokens[at].content)}" />` : fence(tokens, at, ...rest)
  // Vue would read a placeholder in angle brackets as an element, and double braces as an expression.
  rules.html_inline = (tokens, at) =>
    /^<(br\b|!--)|^&/.test(tokens[at].content) ? tokens[at].content : escapeHtml(tokens[at].content)
  // A long name may break after its punctuation.
  const piecesOf = (code) => (code.length > 24 ? code.split(/(?<=\w[._/,=:|])/) : [code])
  rules.code_inline = (tokens, at) => `<code v-pre>${piecesOf(tokens[at].content).map(escapeHtml).join("<wbr>")}</code>`
}

export default {
  title: "EffectMQ",
  description: "The manual of EffectMQ, a message broker for MQTT, Kafka, AMQP and RocketMQ",
  head: [["link", { rel: "icon", href: "data:," }]],
  srcDir: "dist/pages",
  outDir: "dist/html",
  cacheDir: "dist/cache",
  metaChunk: true,
  ignoreDeadLinks: "localhostLinks",
  markdown: {
    anchor: { slugify },
    attrs: { disable: true },
    languageAlias: { conf: "ini" },
    languages: ["ini"],
    config: addRules
  },
  // The search index is one large chunk, which is loaded on first use.
  vite: { build: { chunkSizeWarningLimit: 4000 } },
  themeConfig: {
    nav: [
      { text: "All pages", link: "/docs/README" },
      { text: "Configuration", link: "/docs/reference/configuration" },
      { text: "Changelog", link: "/CHANGELOG" }
    ],
    sidebar: sidebarOf(read("docs/README.md")),
    outline: [2, 3],
    search: { provider: "local", options: { miniSearch } }
  }
}
