/**
 * `import { startBroker } from "effectmq/broker"`: the presets for one node behind promises, for any program. See docs/how-to/embedding.md.
 */
import { OpenBeyondLoopback } from "@effectmq/admin/protocols/ProtocolListeners"
import { Messaging } from "@effectmq/messaging/Messaging"
import { Waiting } from "@effectmq/messaging/pipeline/Pipeline"
import { BrokerPublisher } from "@effectmq/messaging/publisher/BrokerPublisher"
import * as Log from "@effectmq/metrics/Log"
import { MqttServer } from "@effectmq/mqtt/MqttServer"
import type { Inlet } from "@effectmq/network/listeners/Inlet"
import { defaultTenant } from "@effectmq/schemas/Ids"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as ManagedRuntime from "effect/ManagedRuntime"
import type { BrokerOptions, EmbeddedBroker } from "./BrokerTypes.js"
import { checkOptions } from "./embedded/checkOptions.js"
import { ClientAccess } from "./embedded/ClientAccess.js"
import { ConnectedClients } from "./embedded/ConnectedClients.js"
import { handOver } from "./embedded/handOver.js"
import { protocolsOf, settingsOf } from "./embedded/listeners.js"
import { publishLocally } from "./embedded/publishLocally.js"
import { Reporter } from "./embedded/Reporter.js"
import { waitingInterceptor } from "./embedded/waitingInterceptor.js"
import { LocalSubscription, refusalOf } from "./embedded/LocalSubscription.js"
import * as YoungCollections from "./memory/youngCollections.js"
import * as Presets from "./presets/protocolPresets.js"
import { awaitStop } from "./lifecycle/withStopDeadline.js"
import type { BaseServices, PartError } from "./ServerTypes.js"

export type * from "./BrokerTypes.js"

const storageOf = async (options: BrokerOptions): Promise<Layer.Layer<BaseServices, PartError>> =>
  options.directory === undefined
    ? Presets.inMemory(settingsOf(options))
    : (await import("./presets/onDisk.js")).onDisk(options.directory, settingsOf(options))

const inTermsOfOptions = (error: unknown): unknown =>
  error instanceof OpenBeyondLoopback ? new Error(`to listen on ${error.host}, pass the option authenticate`) : error

/** Callers get the error itself, without Effect's wrapper. */
const valueOrThrow = <A, E>(exit: Exit.Exit<A, E>): A => {
  if (Exit.isFailure(exit)) throw Cause.squash(exit.cause)
  return exit.value
}

/** Resolves once clients can connect. It changes no setting of the process, handles no signals and reads no `EFFECTMQ_*` variables. */
export const startBroker = async (options: BrokerOptions = {}): Promise<EmbeddedBroker> => {
  const { intercept, logLevel = "warn", strict = false } = options
  const logger = Log.layer({ level: logLevel })
  const reporter = new Reporter((entry) => void Effect.runFork(Effect.provide(entry, logger)), strict)
  checkOptions(options, reporter)
  const access = new ClientAccess(options, reporter)
  const clients = new ConnectedClients(access, options, reporter)
  const inlet: Inlet = {}
  const started = Latch.makeUnsafe()
  const interceptor = intercept === undefined ? Layer.empty : Layer.succeed(Waiting, waitingInterceptor(intercept))
  const runtime = Presets.protocols(...(await protocolsOf(options, inlet))).pipe(
    Layer.provide([access.layer(started.await), clients.watcher(), interceptor]),
    Layer.provide([Presets.allowAll, Presets.minimal, YoungCollections.layer]),
    Layer.provideMerge(await storageOf(options)),
    Layer.provide(logger),
    ManagedRuntime.make
  )
  const { directory } = options
  const oldestDiskCall = directory === undefined ? undefined : (await import("./presets/onDisk.js")).oldestDiskCallIn(directory)
  const publishes = new Set<Promise<unknown>>()
  const disposal = Effect.promise(() => Promise.allSettled(publishes)).pipe(
    Effect.andThen(runtime.disposeEffect),
    Effect.forkDetach({ startImmediately: true }),
    Effect.flatMap((fiber) => awaitStop(fiber, { oldestDiskCall }))
  )
  const dispose = () => Effect.runPromise(Effect.provide(disposal, logger))
  const start = await runtime.runPromiseExit(
    Effect.all([Presets.listeners, MqttServer, BrokerPublisher, Effect.flatMap(Messaging, ({ space }) => space(defaultTenant))])
  )
  if (Exit.isFailure(start)) await dispose()
  const [listeners, mqtt, publisher, space] = valueOrThrow(Exit.mapError(start, inTermsOfOptions))
  clients.followMqtt(mqtt, space)
  started.openUnsafe()

  let stopping: Promise<void> | undefined
  const demandRunning = () => {
    if (stopping !== undefined) throw new Error("the broker has been stopped")
  }
  const checkCall = (name: string, given: unknown, known: ReadonlyArray<string>, rest: ReadonlyArray<unknown>) => {
    if (rest.some((one) => typeof one === "function")) reporter.ignored(`${name} takes no callback`)
    reporter.checkKeys(`the options of ${name}`, given, known)
  }
  return {
    ports: Object.fromEntries(listeners.filter(({ host }) => host !== "").map(({ name, port }) => [name, port])),
    publish: async (topic, payload, given = {}, ...rest) => {
      demandRunning()
      checkCall("publish", given, ["qos", "retain", "headers"], rest)
      if (typeof (given.retain ?? false) !== "boolean") reporter.ignored("retain must be true or false")
      const done = new Promise<void>((resolve, reject) =>
        publishLocally(publisher, topic, payload, given, (error) => (error === undefined ? resolve() : reject(error)))
      )
      publishes.add(done)
      try {
        await done
      } finally {
        publishes.delete(done)
      }
    },
    subscribe: async (filter, given = {}, ...rest) => {
      demandRunning()
      const refusal = refusalOf(filter, given)
      if (refusal !== undefined) throw refusal
      checkCall("subscribe", given, ["bufferBytesMax", "whenSlow", "retainAsPublished"], rest)
      return new LocalSubscription(space, filter, given, (text) => reporter.log(Effect.logWarning(text)))
    },
    ...handOver(inlet, options, reporter),
    clients: () => clients.list(),
    disconnect: (selector) => clients.disconnect(selector),
    reauthorize: (selector = {}) => clients.reauthorize(selector),
    stop: () => (stopping ??= dispose())
  }
}
