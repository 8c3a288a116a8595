/**
 * `import { startBroker } from "effectmq/broker"`: the presets for one node behind promises, for any program. See docs/how-to/embedding.md.
 */
import { OpenBeyondLoopback } from "@effectmq/admin/protocols/ProtocolListeners"
import * as Amqp from "@effectmq/amqp/AmqpProtocol"
import * as Kafka from "@effectmq/kafka/KafkaProtocol"
import { Messaging } from "@effectmq/messaging/Messaging"
import * as Log from "@effectmq/metrics/Log"
import * as Mqtt from "@effectmq/mqtt/MqttProtocol"
import { defaultTenant } from "@effectmq/schemas/Ids"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Either from "effect/Either"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as ManagedRuntime from "effect/ManagedRuntime"
import type { BrokerOptions, RunningBroker } from "./BrokerTypes.js"
import { access, interceptor, type Report, reportMqttClients } from "./internal/brokerHooks.js"
import { LocalSubscription, refusalOf } from "./internal/LocalSubscription.js"
import { isSingleTenantKey } from "./internal/protocolKeys.js"
import * as Presets from "./internal/protocolPresets.js"
import * as LocalMessages from "./LocalMessages.js"
import type { BaseServices, PartError } from "./ServerTypes.js"

export type * from "./BrokerTypes.js"

const functionNames = ["authenticate", "authorize", "intercept", "onConnect", "onDisconnect"] as const
const optionNames: ReadonlyArray<string> = [...functionNames, "protocols", "directory", "settings", "logLevel"]

/** A misspelt option must not leave the broker without its checks. */
const problemOf = (options: BrokerOptions): string | undefined => {
  const { logLevel = "warn", protocols = [], settings = {} } = options
  const unknown = Object.keys(options).find((name) => !optionNames.includes(name))
  if (unknown !== undefined) return `there is no option "${unknown}"; the options are ${optionNames.join(", ")}`
  const wrong = functionNames.find((name) => options[name] !== undefined && typeof options[name] !== "function")
  if (wrong !== undefined) return `${wrong} must be a function`
  // On a broker without logins, clients choose their names, and Kafka lets every client manage topics.
  if (options.authorize !== undefined && options.authenticate === undefined) return "authorize needs the option authenticate"
  if (!Array.isArray(protocols) || !protocols.every((name) => ["mqtt", "kafka", "amqp"].includes(name)))
    return 'protocols must be a list of "mqtt", "kafka" and "amqp"'
  if (!Log.levels.includes(logLevel)) return `there is no logLevel "${logLevel}"`
  const unused = Object.keys(settings).find((key) => !isSingleTenantKey(key))
  return unused && `an embedded broker does not support the setting ${unused}`
}

const layerOf = (options: BrokerOptions, started: Effect.Effect<void>, report: Report) => {
  const { directory, protocols = ["mqtt"], settings: given = {} } = options
  const settings = { "mqtt.ws.enabled": "mqtt.ws.port" in given, ...given } as Presets.ProtocolSettings
  // MQTT also runs without listeners, because it maintains the routing that all protocols share.
  const mqtt: typeof Mqtt.registration = protocols.includes("mqtt")
    ? Mqtt.registration
    : { ...Mqtt.registration, listeners: () => Either.right([]) }
  const others = [Kafka.registration, Amqp.registration].filter(({ name }) => protocols.some((wanted) => wanted === name))
  const storage: Layer.Layer<BaseServices, PartError> =
    directory === undefined ? Presets.inMemory(settings) : Presets.onDisk(directory, settings)
  return Presets.protocols(mqtt, ...others).pipe(
    Layer.provide([access(options, started, report), interceptor(options)]),
    Layer.provide([Presets.allowAll, Presets.minimal]),
    Layer.provideMerge(storage),
    Layer.mapError((error) =>
      error instanceof OpenBeyondLoopback ? new Error(`to listen on ${error.host}, pass the option authenticate`) : error
    )
  )
}

/** Callers get the error itself, without Effect's wrapper. */
const valueOrThrow = <A, E>(exit: Exit.Exit<A, E>): A => {
  if (Exit.isFailure(exit)) throw Cause.squash(exit.cause)
  return exit.value
}

/** Resolves once clients can connect. It changes no setting of the process, handles no signals and reads no `EFFECTMQ_*` variables. */
export const startBroker = async (options: BrokerOptions = {}): Promise<RunningBroker> => {
  const problem = problemOf(options)
  if (problem !== undefined) throw new TypeError(`startBroker: ${problem}`)
  const logger = Log.layer({ level: options.logLevel ?? "warn" })
  const log = (entry: Effect.Effect<void>) => void Effect.runFork(Effect.provide(entry, logger))
  const report: Report = (name, error) => log(Effect.logError(`${name} failed`, Cause.die(error)))
  const started = Effect.unsafeMakeLatch()
  const runtime = ManagedRuntime.make(Layer.provide(layerOf(options, started.await, report), logger))
  const dispose = () => Effect.runPromise(Effect.provide(runtime.disposeEffect, logger))
  const start = await runtime.runPromiseExit(
    Effect.all([Presets.listeners, Effect.flatMap(Messaging, ({ space }) => space(defaultTenant))])
  )
  if (Exit.isFailure(start)) await dispose()
  const [listeners, space] = valueOrThrow(start)
  reportMqttClients(space, options, report)
  started.unsafeOpen()

  const publishes = new Set<Promise<unknown>>()
  let stopping: Promise<void> | undefined
  const demandRunning = () => {
    if (stopping !== undefined) throw new Error("the broker has been stopped")
  }
  const stop = async () => {
    await Promise.all(publishes)
    await dispose()
  }
  return {
    ports: Object.fromEntries(listeners.map(({ name, port }) => [name, port])),
    publish: async (topic, payload, given) => {
      demandRunning()
      const done = runtime.runPromiseExit(LocalMessages.publish(topic, payload, given))
      publishes.add(done)
      valueOrThrow(await done.finally(() => publishes.delete(done)))
    },
    subscribe: async (filter, given = {}) => {
      demandRunning()
      const refusal = refusalOf(filter, given)
      if (refusal !== undefined) throw refusal
      return new LocalSubscription(space, filter, given, (text) => log(Effect.logWarning(text)))
    },
    stop: () => (stopping ??= stop())
  }
}
