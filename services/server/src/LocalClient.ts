/**
 * The typed client for code that runs in the same process as a broker. It connects to the listeners that the broker has bound.
 */
import { NodeState } from "@effectmq/admin/NodeState"
import { ServerSettings } from "@effectmq/admin/ServerSettings"
import * as Client from "@effectmq/client/Client"
import type { ClientOptions } from "@effectmq/client/ClientOptions"
import type { Controller } from "@effectmq/metadata/Controller"
import type { Metadata } from "@effectmq/metadata/Metadata"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { registerLocally } from "./embedded/registerLocally.js"

export type LocalClientOptions = Omit<ClientOptions, "kafka" | "amqp" | "registry">

const addressOf = ({ host, port }: { readonly host: string; readonly port: number }): string =>
  `${host === "0.0.0.0" || host === "::" ? "127.0.0.1" : host}:${port}`

/** It authenticates like any other client. Its schemas are registered without a check of rights. */
export const layer = (
  options: LocalClientOptions = {}
): Layer.Layer<Client.Client, never, NodeState | ServerSettings | Metadata | Controller> =>
  Layer.effect(
    Client.Client,
    Effect.gen(function* () {
      const { listeners } = yield* NodeState
      const { settings } = (yield* ServerSettings).atStart
      const addresses = (protocol: string) =>
        listeners.filter(({ name }) => name === `${protocol}.${options.tls ? "tls" : "tcp"}`).map(addressOf)
      const registry = yield* registerLocally(options.login?.tenant ?? settings["kafka.tenant"])
      return yield* Client.make({ ...options, kafka: addresses("kafka"), amqp: addresses("amqp"), registry })
    })
  )
