/**
 * The parts of the manual that the code already has: the API reference, the routes, the commands, the metrics and MQTT's conformance table.
 * They are read from the built packages. A committed page marks the place of its part with the line `<!-- generated -->`.
 */
import { openApi } from "@effectmq/admin/http/OpenApi"
import { commandTree, fullNameOf } from "../../services/cli/dist/commandLine/CommandTree.js"
import { page as helpOf } from "../../services/cli/dist/commandLine/Help.js"
import { effectmq } from "../../services/cli/dist/Effectmq.js"
import { loadAllRoutes } from "@effectmq/schemas/admin/AdminRoutes"
import * as Server from "@effectmq/server/Server"
import * as Effect from "effect/Effect"
import * as References from "effect/References"
import { apiPages } from "../../.ci/apiReference.mjs"
import { allMetrics } from "../../services/server/test/allMetrics.ts"
import { statements, testsById } from "../../test/conformance/Clauses.ts"
import { read } from "./stagePages.mjs"

const marker = "<!-- generated -->"

const codeList = (names) => Array.from(names, (name) => `\`${name}\``).join(", ")

const tableOf = (heads, rows) =>
  [heads, heads.map(() => "---"), ...rows]
    .map((cells) => `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |`)
    .join("\n")

/** The fields of a JSON Schema's object, or of all members of its union. */
const fieldsOf = ({ anyOf = [], properties = {} }) => [...Object.keys(properties), ...anyOf.flatMap(fieldsOf)]

const routes = async () => {
  const all = Object.assign({}, ...(await loadAllRoutes()))
  const { paths } = openApi(all)
  const rows = Object.entries(all).map(([route, { about, role }]) => {
    const [method, path] = route.split(" ")
    const { parameters, requestBody } = paths[path.replace(/:(\w+)/g, "{$1}")][method.toLowerCase()]
    const query = parameters.filter((parameter) => parameter.in === "query").map(({ name }) => name)
    const body = new Set(fieldsOf(requestBody?.content["application/json"].schema ?? {}))
    const notes = [about, query.length > 0 && `Query: ${codeList(query)}`, body.size > 0 && `Body: ${codeList(body)}`]
    return { path, cells: [`\`${route}\``, role, notes.filter(Boolean).join("<br>")] }
  })
  const sorted = rows.toSorted((one, other) => one.path.localeCompare(other.path, "en"))
  return tableOf(
    ["Route", "Lowest role", "Description"],
    sorted.map(({ cells }) => cells)
  )
}

const commands = () => {
  const sectionsOf = (command) => [
    `${"#".repeat(command.path.length + 2)} \`${fullNameOf(command)}\``,
    `\`\`\`text\n${helpOf(command)}\n\`\`\``,
    ...command.subcommands.flatMap(sectionsOf)
  ]
  return commandTree(effectmq).subcommands.flatMap(sectionsOf).join("\n\n")
}

const metrics = async () => {
  const byName = await Effect.runPromise(Effect.provideService(allMetrics(Server), References.MinimumLogLevel, "Error"))
  const rows = [...byName.keys()].sort().map((name) => {
    const { help, labels, type } = byName.get(name)
    return [`\`${name}\``, type, codeList(labels), help]
  })
  return tableOf(["Name", "Type", "Labels", "Meaning"], rows)
}

const conformance = () => {
  const tests = testsById()
  const rows = statements().map(({ exemption, id, summary }) => [
    id,
    summary,
    [...(exemption === undefined ? [] : [`*${exemption}*`]), ...(tests.get(id) ?? [])].join("<br>")
  ])
  return tableOf(["Statement", "Summary", "Tests"], rows)
}

const partByPage = {
  "docs/reference/admin-api.md": routes,
  "docs/reference/cli.md": commands,
  "docs/reference/metrics.md": metrics,
  "docs/contributing/protocol-tests.md": conformance
}

/** The text of each page that is wholly or partly generated, by its path. */
export const generatedPages = async () => {
  const pages = apiPages()
  for (const [page, generate] of Object.entries(partByPage)) {
    const [before, after] = read(page).split(marker)
    if (after === undefined) throw new Error(`${page} lacks the line ${marker}`)
    pages.set(page, before + (await generate()) + after)
  }
  return pages
}
