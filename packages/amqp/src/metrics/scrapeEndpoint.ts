/**
 * The paths of RabbitMQ's Prometheus plugin, as requests to `/amqp-metrics`.
 */
import { notFound } from "@effectmq/admin/http/AdminRequest"
import type { ScrapeEndpoint } from "@effectmq/admin/protocols/AdminView"
import { forbidden } from "@effectmq/admin/callers/CallerRights"
import type { Settings } from "@effectmq/schemas/config/Settings"
import * as Effect from "effect/Effect"

export const scrapeEndpoint = (settings: Settings): ScrapeEndpoint => {
  const { "amqp.prometheus.host": host, "amqp.prometheus.perObject": perObject, "amqp.prometheus.port": port } = settings
  const formByPath = new Map([
    ["/metrics", perObject === "always" ? "per-object" : "aggregated"],
    ["/metrics/per-object", "per-object"],
    ["/metrics/detailed", "detailed"]
  ])
  return {
    title: "RabbitMQ's metrics",
    listener: { name: "amqp.prometheus", host, port, isTls: false, isRequired: true },
    pathOf: (url) => {
      const [path = ""] = url.split("?", 1)
      const form = formByPath.get(path.replace(/\/$/, ""))
      if (form === undefined) return Effect.fail(notFound(`the paths are ${[...formByPath.keys()].join(", ")}`))
      if (form !== "aggregated" && perObject === "never")
        return Effect.fail(
          forbidden("this port needs no login, so it names queues only if amqp.prometheus.perObject allows that")
        )
      const given = [...new URLSearchParams(url.slice(path.length))].filter(([key]) => key === "family" || key === "vhost")
      return Effect.succeed(`/amqp-metrics?${new URLSearchParams([["form", form], ...given])}`)
    }
  }
}
