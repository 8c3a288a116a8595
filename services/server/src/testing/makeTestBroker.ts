/**
 * Builds the broker of `TestBroker` and `startTestBroker` on the loopback address: in memory, or as the whole server for a user's own parts and definitions.
 */
import * as AmqpServer from "@effectmq/amqp/AmqpServer"
import * as MetadataDefinitions from "@effectmq/amqp/MetadataDefinitions"
import * as Queues from "@effectmq/amqp/Queues"
import { defaultKafkaOptions, type KafkaOptions } from "@effectmq/kafka/options/KafkaOptions"
import * as KafkaServer from "@effectmq/kafka/KafkaServer"
import * as Messaging from "@effectmq/messaging/Messaging"
import type { Message } from "@effectmq/messaging/messages/Message"
import { BrokerPublisher } from "@effectmq/messaging/publisher/BrokerPublisher"
import { matchesFilter } from "@effectmq/messaging/topics/core/TopicFilter"
import { Controller } from "@effectmq/metadata/Controller"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import * as MqttServer from "@effectmq/mqtt/MqttServer"
import * as SessionStore from "@effectmq/mqtt/SessionStore"
import * as ConnectionLimits from "@effectmq/network/ConnectionLimits"
import * as Network from "@effectmq/network/Network"
import * as AclAuthorizer from "@effectmq/security/AclAuthorizer"
import { AuthenticationFailed, Authenticator, passwordText } from "@effectmq/security/Authenticator"
import * as Bans from "@effectmq/security/Bans"
import * as FlappingDetector from "@effectmq/security/FlappingDetector"
import * as OptionalParts from "@effectmq/security/OptionalParts"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Scope from "effect/Scope"
import type { PublishedMessage, TestBrokerOptions, TestBrokerService } from "../TestBrokerService.js"
import { TestTime } from "./TestTime.js"
import { buildAlone } from "../lifecycle/buildAlone.js"
import { listenTo } from "../embedded/listenTo.js"
import type { PartOptions } from "./testBrokerSettings.js"
import { withPublisher } from "../presets/withPublisher.js"

const keptMax = 100_000
const timerMsMax = 2 ** 31 - 1

/** Records every published message. */
class Recorder {
  private messages: Array<PublishedMessage> = []
  private readonly waiting = new Set<() => void>()

  deliver({ topic, payload, qos, retain, publisher }: Message): void {
    // The payload's memory is the socket's.
    this.messages.push({ topic, payload: Buffer.from(payload), qos, retain, publisher })
    if (this.messages.length > 2 * keptMax) this.messages = this.messages.slice(-keptMax)
    for (const look of this.waiting) look()
  }

  matching(filter: string | undefined): ReadonlyArray<PublishedMessage> {
    const kept = this.messages.slice(-keptMax)
    return filter === undefined ? kept : kept.filter(({ topic }) => matchesFilter(filter, topic))
  }

  waitFor(filter: string, count: number, timeoutMs: number | undefined): Promise<ReadonlyArray<PublishedMessage>> {
    return new Promise((resolve, reject) => {
      if (timeoutMs !== undefined && !(timeoutMs >= 0 && timeoutMs <= timerMsMax))
        throw new RangeError(`timeoutMs must be between 0 and ${timerMsMax}, not ${timeoutMs}`)
      const giveUp = () => {
        this.waiting.delete(look)
        const newest = [...new Set(this.messages.slice(-100).map(({ topic }) => topic))].slice(-5).join(", ")
        const found = `${this.matching(filter).length} of ${count} messages for "${filter}" were published within ${timeoutMs} ms`
        reject(new Error(newest === "" ? found : `${found}; the latest topics are ${newest}`))
      }
      const timer = timeoutMs === undefined ? undefined : setTimeout(giveUp, timeoutMs)
      const look = () => {
        const found = this.matching(filter)
        if (found.length < count) return
        this.waiting.delete(look)
        clearTimeout(timer)
        resolve(found)
      }
      this.waiting.add(look)
      look()
    })
  }
}

const authenticator = ({ users }: TestBrokerOptions) =>
  Layer.succeed(Authenticator, {
    authenticate: ({ tenant, username, password }) => {
      const wanted = username === undefined || users === undefined ? undefined : users[username]
      const isRight = users === undefined || (wanted !== undefined && passwordText(password ?? new Uint8Array(0)) === wanted)
      return isRight
        ? Effect.succeed({ tenant, user: username, superuser: false })
        : Effect.fail(new AuthenticationFailed({ reason: "bad-credentials", message: "wrong user name or password" }))
    },
    exchange: () => Effect.fail(new AuthenticationFailed({ reason: "bad-method", message: "passwords only" })),
    open: () => users === undefined
  })

const listenersOn = (port = 0) => [{ kind: "tcp", host: "127.0.0.1", port }] as const

type GroupOptions = Partial<Pick<KafkaOptions["groups"], "initialRebalanceDelayMs">>

/** `groups` has the defaults that differ from the server's. */
const partOptions = ({ settings }: TestBrokerOptions, groups: GroupOptions): Effect.Effect<PartOptions> => {
  const usual = { ...defaultKafkaOptions.groups, ...groups }
  if (settings === undefined) return Effect.succeed({ kafka: { groups: usual } })
  return Effect.map(
    Effect.promise(() => import("./testBrokerSettings.js")),
    ({ partOptionsOf }) => partOptionsOf({ "kafka.groups.initialDelayMs": usual.initialRebalanceDelayMs, ...settings })
  )
}

const kafkaServer = (port: number | undefined, { kafka }: PartOptions) =>
  KafkaServer.layerStrict({ listeners: listenersOn(port), kafka: { ...kafka, engine: "memory" } })

const amqpServer = (port: number | undefined, { amqp = {} }: PartOptions) =>
  AmqpServer.layerStrict({ listeners: listenersOn(port), amqp }).pipe(
    Layer.provide(Layer.merge(MetadataDefinitions.layer, Queues.layer({ engine: "memory" })))
  )

const protocols = (options: TestBrokerOptions, given: PartOptions, time: TestTime) =>
  Layer.mergeAll(
    MqttServer.layerStrict({ listeners: listenersOn(options.port), mqtt: given.mqtt ?? {}, time }),
    (options.kafka ?? options.kafkaPort !== undefined) ? kafkaServer(options.kafkaPort, given) : Layer.empty,
    (options.amqp ?? options.amqpPort !== undefined) ? amqpServer(options.amqpPort, given) : Layer.empty
  ).pipe(Layer.provide(SessionStore.layer({ engine: "memory" }, time)))

const parts = (options: TestBrokerOptions, given: PartOptions, time: TestTime) =>
  withPublisher(protocols(options, given, time), Messaging.layer({ ...given.messaging, engine: "memory" }, time)).pipe(
    Layer.provide(
      Layer.mergeAll(
        authenticator(options),
        AclAuthorizer.layerAllowAll,
        Bans.layerNone,
        FlappingDetector.layerOff,
        OptionalParts.layerNone,
        Network.layer
      )
    ),
    Layer.provideMerge(ConnectionLimits.layer()),
    Layer.provide(PrometheusMeters.layer())
  )

/** These parts outlive a restart, as a disk would. */
const data = () => Layer.provide(Layer.merge(ShardEngines.layer({}), MetadataStore.layerMemory()), PrometheusMeters.layer())

const portOf = (server: Option.Option<{ readonly listeners: ReadonlyArray<{ readonly port: number }> }>) =>
  Option.getOrUndefined(server)?.listeners[0]?.port

/** An object whose members are those of the current target. */
const forwardingTo = <A extends object>(current: () => A): A =>
  new Proxy({} as A, {
    get: (_, key) => {
      const member: unknown = Reflect.get(current(), key)
      return typeof member === "function" ? member.bind(current()) : member
    }
  })

/** So many rounds of the event loop, in each of which sockets are looked at. */
const turns = async (count: number) => {
  for (let turn = 0; turn < count; turn++) await new Promise((resolve) => setImmediate(resolve))
}

type BrokerServices = Messaging.Messaging | BrokerPublisher | Metadata | Controller | ShardEngines.ShardEngines

/** `build` starts the broker on the data of its earlier starts. */
interface Backend {
  build(
    options: TestBrokerOptions
  ): Effect.Effect<Context.Context<BrokerServices>, Layer.Error<ReturnType<typeof parts>>, Scope.Scope>
  admin(): Pick<TestBrokerService, "adminUrl" | "adminToken">
}

const inMemory = (options: TestBrokerOptions, groups: GroupOptions, time: TestTime) =>
  Effect.gen(function* () {
    const given = yield* partOptions(options, groups)
    const stored = yield* buildAlone(data())
    const build = (ports: TestBrokerOptions) =>
      Effect.map(Effect.provide(buildAlone(parts(ports, given, time)), stored), (own) => Context.merge(stored, own))
    return { build, admin: () => ({ adminUrl: "", adminToken: "" }) }
  })

const whole = (options: TestBrokerOptions, { initialRebalanceDelayMs: delayMs }: GroupOptions, time: TestTime) =>
  Effect.flatMap(
    Effect.promise(() => import("./wholeServer.js")),
    ({ wholeServer }) => wholeServer(options, delayMs === undefined ? {} : { "kafka.groups.initialDelayMs": delayMs }, time)
  )

export const makeTestBroker = (options: TestBrokerOptions, groups: GroupOptions = {}) =>
  Effect.gen(function* () {
    const time = new TestTime()
    const recorder = new Recorder()
    const backend: Backend = yield* (options.parts ?? options.apply) === undefined
      ? inMemory(options, groups, time)
      : whole(options, groups, time)
    const scope = yield* Effect.scope
    const start = (settings: TestBrokerOptions) =>
      Effect.gen(function* () {
        const own = yield* Scope.fork(scope, "sequential")
        const context = yield* backend.build(settings).pipe(
          Scope.provide(own),
          Effect.onError((cause) => Scope.close(own, Exit.failCause(cause)))
        )
        const space = yield* Context.get(context, Messaging.Messaging).space("default")
        listenTo(space, "#", (message) => recorder.deliver(message))
        return { context, stop: Scope.close(own, Exit.void) }
      })
    let running = yield* start(options)
    const port = portOf(Context.getOption(running.context, MqttServer.MqttServer)) ?? 0
    const kafkaPort = portOf(Context.getOption(running.context, KafkaServer.KafkaServer))
    const amqpPort = portOf(Context.getOption(running.context, AmqpServer.AmqpServer))
    const samePorts = { ...options, port, ...(kafkaPort && { kafkaPort }), ...(amqpPort && { amqpPort }) }

    const run = Effect.runPromiseWith(yield* Effect.context<never>())
    let isStopped = false
    yield* Effect.addFinalizer(() => Effect.sync(() => (isStopped = true)))
    const restart = async (whileStopped?: () => unknown) => {
      if (isStopped) throw new Error("the test broker has been stopped")
      await run(running.stop)
      try {
        await whileStopped?.()
      } finally {
        if (!isStopped) running = await run(start(samePorts))
      }
    }
    let restarts: Promise<unknown> = Promise.resolve()

    // A typed topic keeps its services across a restart.
    const current = <Id extends BrokerServices, Service extends object>(key: Context.Key<Id, Service>) =>
      Context.add(
        key,
        forwardingTo(() => Context.getUnsafe(running.context, key))
      )
    const context = running.context.pipe(
      current(BrokerPublisher),
      current(Metadata),
      current(Controller),
      current(ShardEngines.ShardEngines)
    )
    const service: TestBrokerService = {
      port,
      url: `mqtt://127.0.0.1:${port}`,
      kafka: kafkaPort === undefined ? "" : `127.0.0.1:${kafkaPort}`,
      amqpUrl: amqpPort === undefined ? "" : `amqp://127.0.0.1:${amqpPort}`,
      ...backend.admin(),
      published: (filter) => recorder.matching(filter),
      waitFor: (filter, count = 1, { timeoutMs } = {}) => recorder.waitFor(filter, count, timeoutMs),
      restart: (whileStopped) => {
        const done = restarts.then(() => restart(whileStopped))
        restarts = done.catch(() => {})
        return done
      },
      advance: async (milliseconds) => {
        // Clients of this process that have just gone are noticed first, and what falls due is on its way after.
        await turns(3)
        time.advance(milliseconds)
        await turns(3)
      }
    }
    return { context, service }
  })
