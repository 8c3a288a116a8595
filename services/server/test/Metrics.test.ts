/**
 * Every metric has a description, and the Grafana dashboard and the chart's alerts use only metrics that exist.
 */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { readFileSync } from "node:fs"
import { fileURLToPath } from "node:url"
import * as Server from "../src/Server.js"
import { allMetrics } from "./allMetrics.js"

const root = fileURLToPath(new URL("../../../", import.meta.url))
const alerts = readFileSync(`${root}services/operator/chart/files/alerts.yaml`, "utf8")

interface Panel {
  readonly id: number
  readonly type: string
  readonly title: string
  readonly targets?: ReadonlyArray<{ readonly expr: string; readonly legendFormat?: string }>
}

const panels: ReadonlyArray<Panel> = JSON.parse(readFileSync(`${root}docs/reference/grafana-dashboard.json`, "utf8")).panels
const targets = panels.flatMap((panel) => panel.targets ?? [])
const expressions = targets.map((target) => target.expr)

const namesIn = (text: string) => [...text.matchAll(/effectmq_[a-z0-9_]+/g)].map((match) => match[0])

it.effect("every metric is described, and the dashboard and the alerts use none that does not exist", () =>
  Effect.gen(function* () {
    const metrics = yield* allMetrics(Server)
    expect([...metrics].filter(([, { help, type }]) => help === "" || type === "").map(([name]) => name)).toEqual([])
    const exists = (name: string) =>
      metrics.has(name) || metrics.get(name.replace(/_(bucket|sum|count)$/, ""))?.type === "histogram"
    expect(new Set(namesIn(expressions.join())).size).toBeGreaterThan(40)
    expect(namesIn([...expressions, alerts].join()).filter((name) => !exists(name))).toEqual([])
    // A metric has the labels that it is summed by, and a series those that its legend names.
    const lacking = targets.filter(({ expr, legendFormat = "" }) => {
      const summedBy = (/\bby \(([a-z_, ]+)\)/.exec(expr)?.[1] ?? "").split(", ").filter((label) => label !== "")
      const named = [...legendFormat.matchAll(/\{\{([a-z_]+)\}\}/g)].map((match) => match[1] as string)
      const own = namesIn(expr).flatMap((name) => [
        ...(metrics.get(name) ?? metrics.get(name.replace(/_(bucket|sum|count)$/, "")))!.labels
      ])
      const labels = [...own, "instance", ...(expr.includes("_bucket") ? ["le"] : [])]
      const shown = /\bsum\b|\bmin\b/.test(expr) ? summedBy : labels
      return summedBy.some((label) => !labels.includes(label)) || named.some((label) => !shown.includes(label))
    })
    expect(lacking).toEqual([])
  })
)

it("counters are shown as rates, and every panel shows something of the chosen nodes", () => {
  const counters = (expression: string) => namesIn(expression).filter((name) => name.endsWith("_total"))
  expect(expressions.filter((expression) => counters(expression).length > 0 && !expression.includes("rate("))).toEqual([])
  expect(expressions.filter((expression) => !expression.includes('{instance=~"$instance"}'))).toEqual([])
  expect(panels.filter((panel) => panel.type !== "row" && (panel.targets ?? []).length === 0)).toEqual([])
  expect(new Set(panels.map((panel) => panel.id)).size).toBe(panels.length)
})
