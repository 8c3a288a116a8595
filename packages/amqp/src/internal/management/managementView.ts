/**
 * RabbitMQ's management HTTP API as a view of the admin API. The files beside this one only translate, and are loaded by the first request.
 */
import type { AdminView, ViewApp } from "@effectmq/admin/AdminView"
import type { Resolved } from "@effectmq/schemas/config/Settings"

export const managementView = ({ settings, sources }: Resolved): AdminView => {
  let app: Promise<ViewApp> | undefined
  return {
    title: "RabbitMQ's HTTP API",
    defaultLogin: "guest:guest",
    listeners: (["amqp.http", "amqp.https"] as const).map((name) => ({
      name,
      host: settings["amqp.http.host"],
      port: settings[`${name}.port`],
      isTls: name === "amqp.https",
      isRequired: sources[`${name}.port`].kind !== "default"
    })),
    load: () => (app ??= import("./managementApp.js").then(({ managementApp }) => managementApp(settings)))
  }
}
