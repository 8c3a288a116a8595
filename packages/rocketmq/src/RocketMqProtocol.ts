/**
 * RocketMQ's registration with a node. The server is loaded only where it is turned on.
 */
import { define } from "@effectmq/admin/Protocol"
import { type ProtocolListener, protocolLimits, protocolListeners } from "@effectmq/admin/protocols/ProtocolListeners"
import type { BoundListener } from "@effectmq/network/listeners/Listener"
import type { Settings } from "@effectmq/schemas/config/Settings"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"

const limits = (settings: Settings) => protocolLimits(settings, 16 * 1024 * 1024)

/** It has no listeners while RocketMQ is turned off. */
export class RocketMqServer extends Context.Service<RocketMqServer, { readonly listeners: ReadonlyArray<BoundListener> }>()(
  "@effectmq/rocketmq/RocketMqServer"
) {}

/** gRPC clients insist on it. */
const withHttp2 = (listener: ProtocolListener): ProtocolListener =>
  listener.kind === "tls" ? { ...listener, tls: { ...listener.tls, applicationProtocols: ["h2"] } } : listener

export const registration = define({
  name: "rocketmq",
  title: "RocketMQ",
  listeners: (atStart, open) =>
    atStart.settings["rocketmq.enabled"]
      ? Result.map(protocolListeners("rocketmq", atStart, open, limits(atStart.settings)), (all) => all.map(withHttp2))
      : Result.succeed<ReadonlyArray<ProtocolListener>>([]),
  limits,
  start: (live, listeners) =>
    Effect.gen(function* () {
      const server = live.current["rocketmq.enabled"] ? yield* Effect.promise(() => import("./serve.js")) : undefined
      const started = server === undefined ? { listeners: [], admin: {} } : yield* server.serve(live, listeners)
      return { ...started, context: Context.make(RocketMqServer, { listeners: started.listeners }) }
    })
})
