/**
 * The metrics of a node of a cluster that has all features on. The manual's site lists them too, so plain Node must be able to import this file.
 */
import * as ServerSettings from "@effectmq/admin/ServerSettings"
import { MetricsExporter } from "@effectmq/metrics/MetricsExporter"
import { resolve } from "@effectmq/schemas/config/Settings"
import * as Effect from "effect/Effect"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import type * as Server from "../src/Server.js"

interface Metric {
  readonly type: string
  readonly help: string
  readonly labels: ReadonlySet<string>
}

const metricsOf = (text: string): ReadonlyMap<string, Metric> => {
  const metrics = new Map<string, { type: string; help: string; labels: Set<string> }>()
  const known = (name: string) => {
    const metric = metrics.get(name) ?? { type: "", help: "", labels: new Set<string>() }
    metrics.set(name, metric)
    return metric
  }
  for (const line of text.split("\n")) {
    const [, kind, name, rest] = /^# (HELP|TYPE) (\S+) (.*)$/.exec(line) ?? []
    if (kind === "HELP") known(name as string).help = rest as string
    else if (kind === "TYPE") known(name as string).type = rest as string
    else if (line !== "") {
      const [, sample, labels] = /^([a-z0-9_]+)(?:\{(.*)\})? /.exec(line) ?? []
      const owner = metrics.has(sample as string) ? (sample as string) : (sample as string).replace(/_(bucket|sum|count)$/, "")
      for (const [, label] of (labels ?? "").matchAll(/([a-z_]+)="/g))
        if (label !== "le") known(owner).labels.add(label as string)
    }
  }
  return metrics
}

const listeners = [
  "admin.http",
  "cluster.rpc",
  "mqtt.tcp",
  "mqtt.ws",
  "kafka.tcp",
  "amqp.tcp",
  "amqp.http",
  "rocketmq.tcp",
  "registry.http"
]

export const allMetrics = (server: Pick<typeof Server, "layer">) =>
  Effect.gen(function* () {
    const directory = yield* Effect.acquireRelease(
      Effect.sync(() => mkdtempSync(join(tmpdir(), "effectmq-metrics-"))),
      (directory) => Effect.sync(() => rmSync(directory, { recursive: true, force: true }))
    )
    const flags = [
      `data.dir=${directory}`,
      "mqtt.flapping.enabled=true",
      "rocketmq.enabled=true",
      "cluster.nodes=1@127.0.0.1:7000",
      "cluster.secret=a secret that is long enough",
      ...listeners.map((listener) => `${listener}.port=0`)
    ]
    const settings = ServerSettings.make(yield* Effect.fromResult(resolve({ flags })))
    const exporter = yield* Effect.provide(MetricsExporter, server.layer(settings))
    return metricsOf(yield* exporter.scrape())
  }).pipe(Effect.scoped)
