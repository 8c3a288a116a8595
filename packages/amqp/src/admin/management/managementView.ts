/**
 * RabbitMQ's management HTTP API as a view of the admin API. The files beside this one only translate, and are loaded by the first request.
 */
import type { AdminView, ViewApp } from "@effectmq/admin/protocols/AdminView"
import type { Resolved } from "@effectmq/schemas/config/Settings"

export const managementView = ({ settings, sources }: Resolved): AdminView => {
  let app: Promise<ViewApp> | undefined
  return {
    title: "RabbitMQ's HTTP API",
    defaultLogin: "guest:guest",
    listeners: (["amqp.http.port", "amqp.https.port"] as const).map((key) => ({
      name: key.slice(0, -".port".length),
      host: settings["amqp.http.host"],
      port: settings[key],
      isTls: key === "amqp.https.port",
      isRequired: sources[key].kind !== "default"
    })),
    load: () => (app ??= import("./managementApp.js").then(({ managementApp }) => managementApp(settings)))
  }
}
