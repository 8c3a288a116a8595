/**
 * How the site's search ranks pages, and a check of its first hit for words that newcomers type.
 * VitePress sends the functions in `miniSearch` to the browser as text, so they must not refer to anything outside themselves.
 */
import { readdirSync } from "node:fs"
import { join } from "node:path"
import { pathToFileURL } from "node:url"

export const miniSearch = {
  options: {
    /** A plural finds the singular. */
    processTerm: (term) =>
      term
        .toLowerCase()
        .replace(/(?<=\w{3})ies$/, "y")
        .replace(/(?<=\w{2}[^su])s$/, "")
  },
  searchOptions: {
    combineWith: "AND",
    fuzzy: (term) => (term.length > 5 ? 1 : false),
    prefix: true,
    boost: { title: 8, text: 1, titles: 1 },
    boostDocument: (id, _term, { titles }) => {
      const weights = [
        [/^\/(docs\/(adr|architecture|contributing)\/|CHANGELOG|CONTRIBUTING)/, 0.001],
        [/^\/docs\/(reference\/api\/|README)/, 0.1],
        [/^\/docs\/how-to\/(install|settings|mqtt-devices|rights|tls|retries|consumer-groups|dashboard|cluster)\./, 3],
        [/^\/docs\/(how-to\/|concepts\/|reference\/upgrades)/, 1.5]
      ]
      const isTopOfPage = titles.length === 0
      return (weights.find(([pattern]) => pattern.test(id))?.[1] ?? 1) * (isTopOfPage ? 1.8 : 1)
    }
  }
}

/** The page below docs/ that must be the first hit, and the searches for it. */
const searchesByPage = {
  "how-to/install": ["install", "systemd"],
  "how-to/container": ["docker", "docker compose"],
  "how-to/settings": ["config file", "environment variable", "message size", "port", "retention"],
  "how-to/mqtt-devices": [
    "last will",
    "websocket",
    "retained message",
    "qos",
    "offline messages",
    "wildcard",
    "shared subscription"
  ],
  "how-to/apply": ["gitops", "declarative", "provisioning"],
  "how-to/rights": ["add user", "permissions", "acl"],
  "how-to/tls": ["tls", "ssl", "certificate"],
  "how-to/retries": ["retry", "dead letter", "dlq"],
  "how-to/consumer-groups": ["consumer group", "consumer lag", "reset offsets", "replay"],
  "how-to/dashboard": ["dashboard"],
  "how-to/cluster": ["cluster", "high availability"],
  "how-to/kubernetes": ["kubernetes", "helm"],
  "how-to/backup": ["backup"],
  "how-to/probes": ["prometheus", "health check"],
  "reference/upgrades": ["upgrade"],
  "how-to/python": ["python"],
  "reference/schemas": ["schema registry"]
}

/** Searches the index of the built site as the browser does. */
export const wrongHitsIn = async (folder) => {
  const { default: MiniSearch } = await import("minisearch")
  const chunks = join(folder, "assets", "chunks")
  const file = readdirSync(chunks).find((name) => name.startsWith("@localSearchIndexroot"))
  const { default: json } = await import(pathToFileURL(join(chunks, file)))
  const { options, searchOptions } = miniSearch
  const index = MiniSearch.loadJSON(json, { fields: ["title", "titles", "text"], searchOptions, ...options })
  return Object.entries(searchesByPage).flatMap(([page, searches]) =>
    searches.flatMap((words) => {
      const first = index.search(words)[0]?.id
      return first?.startsWith(`/docs/${page}.html`) ? [] : [`"${words}" finds ${first ?? "nothing"} instead of ${page}`]
    })
  )
}
