/**
 * Sets up the users, topics, rules and connectors of the ledger's workload, and changes them while messages are under way.
 * Each change but the rotation of a user is undone after a while. None of them asks the broker to discard a message.
 */
import { createHash } from "node:crypto"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import * as Definitions from "@effectmq/metadata/Definitions"
import { defaultTenant as tenant } from "@effectmq/schemas/Ids"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import { connectors, type OptionsOf } from "@effectmq/schemas/metadata/Connector"
import type { MetadataCommand } from "@effectmq/schemas/metadata/MetadataCommand"
import { type Rule, ruleDeadLetterTopicOf, rules } from "@effectmq/schemas/metadata/Rule"
import * as Effect from "effect/Effect"
import { password } from "../../clients/AmqpConnection.js"
import { insist } from "../../cluster/operator.js"
import type { Run } from "../../cluster/Run.js"
import type { NodeServices } from "../../SimulatedMachine.js"

export const names = {
  outputs: "outputs",
  journal: "journal",
  work: "work",
  shovelled: "shovelled",
  inbox: "inbox",
  expiring: "expiring",
  expired: "expired",
  later: "later",
  reader: "reader",
  runner: "runner"
} as const

const sourcesByRule = { filter: "ruled/#", queue: `$queues/${names.work}`, topic: `$topics/${names.journal}` }
type RuleName = keyof typeof sourcesByRule
const ruleNames: ReadonlyArray<RuleName> = ["filter", "queue", "topic"]

export const deadLetterTopics = ruleNames.map(ruleDeadLetterTopicOf)

type Step = Effect.Effect<unknown, unknown, NodeServices>
type Unstamped<Command> = Command extends unknown ? Omit<Command, keyof Effect.Success<typeof stamp>> : never

/** A step is repeated after an unknown outcome, so a refusal because it has already happened counts as success. */
const submit = (command: Unstamped<MetadataCommand>): Step =>
  Effect.gen(function* () {
    yield* (yield* Controller).submit({ ...command, ...(yield* stamp) })
  }).pipe(
    Effect.catchIf(
      ({ _tag }) => /^Unknown|Exists$/.test(_tag),
      () => Effect.void
    )
  )

/** RabbitMQ's hash takes no time to verify. */
const salt = Buffer.alloc(4)
const passwordHash = `$rabbitmq-sha256$${salt.toString("base64")}$${createHash("sha256").update(salt).update(password).digest("base64")}`

const putUser = (name: string) => submit({ _tag: "PutUser", tenant, name, passwordHash, superuser: false })
const deleteUser = (name: string) => submit({ _tag: "DeleteUser", tenant, name })

/** The rule fails on every fifth message, because a label is not JSON. */
const putRule = (name: RuleName, changes: Partial<Rule> = {}): Step => {
  const sql = `SELECT CASE WHEN int(nth(2, split(payload, '#'))) mod 5 = 0 THEN payload.x ELSE 0 END AS x FROM "${sourcesByRule[name]}"`
  const actions = [{ to: "topic", topic: names.outputs, payload: "${payload}" }] as const
  const rule = { sql, actions, user: names.runner, run: name, startOffsets: {}, ...changes }
  return Definitions.change(tenant, [Definitions.put(rules, name, rule)])
}

/** A shovel between two local queues is the only connector that needs no other system. */
const putConnector = (changes: Partial<OptionsOf<"shovel">> = {}): Step => {
  const options = { type: "shovel", from: { queue: names.shovelled }, to: { queue: names.inbox }, ...changes } as const
  return Definitions.change(tenant, [Definitions.put(connectors, "shovel", { options, run: "shovel", startOffsets: {} })])
}

type Change = readonly [make: Step, undo: Step]

const denial = (id: string, rule: Pick<AclRule, "action" | "filter" | "names" | "who">): Change => [
  submit({ _tag: "PutAcl", tenant, id, position: 0, effect: "deny", ...rule }),
  submit({ _tag: "DeleteAcl", tenant, id })
]

const limit = (key: string, value: number): Change => [
  submit({ _tag: "SetConfig", key, value }),
  submit({ _tag: "UnsetConfig", key })
]

const ofRules = (all: ReadonlyArray<RuleName>, changes: Partial<Rule>): Change => [
  Effect.forEach(all, (name) => putRule(name, changes)),
  Effect.forEach(all, (name) => putRule(name))
]

const ban = { tenant, kind: "user", value: names.runner } as const

const changes: Readonly<Record<string, Change>> = {
  // A new user of the same name does not inherit the rules, so they are defined again.
  "deleted user of the rules": [
    deleteUser(names.runner),
    Effect.all([putUser(names.runner), ...ruleNames.map((name) => putRule(name))])
  ],
  "banned user of the rules": [
    submit({ _tag: "PutBan", ...ban, reason: "", by: "operator" }),
    submit({ _tag: "DeleteBan", ...ban })
  ],
  "denied source": denial("source", { action: "subscribe", filter: "#", who: { user: names.runner } }),
  "denied destination": denial("destination", { action: "publish", filter: names.outputs, who: {} }),
  "denied delayed exchange": denial("exchange", { action: "publish", filter: "#", names: `^${names.later}$`, who: {} }),
  "denied delayed topic": denial("topic", { action: "publish", filter: "bound/late", who: {} }),
  "limit of delayed messages": limit("mqtt.delayed.countMax", 1),
  "limit of retained messages": limit("mqtt.retained.messagesMax", 1),
  "limit of outputs": limit("limits.rules.outputBytesMax", 1),
  "quota of the tenant": [
    submit({ _tag: "ConfigureTenant", tenant, quota: { publishMessagesPerSecondMax: 5 } }),
    submit({ _tag: "ConfigureTenant", tenant, quota: {} })
  ],
  "missing destination": ofRules(ruleNames, { actions: [{ to: "queue", queue: "missing", payload: "${payload}" }] }),
  "full destination": ofRules(ruleNames, { actions: [{ to: "queue", queue: names.inbox, payload: "${payload}" }] }),
  // A paused rule on a filter is no subscriber, so the broker owes it nothing.
  "paused rules": ofRules(["queue", "topic"], { isPaused: true }),
  "paused connector": [putConnector({ isPaused: true }), putConnector()],
  "missing destination of the connector": [putConnector({ to: { exchange: "missing" } }), putConnector()]
}

export class Operator {
  private rotations = 0

  constructor(private readonly run: Run) {}

  /** The present user of the application that binds queues and delays messages. */
  get applicationUser(): string {
    return `application-${this.rotations}`
  }

  async setUp(): Promise<void> {
    const opening = (filter: string) =>
      submit({ _tag: "PutAcl", tenant, id: filter, position: 1, effect: "allow", action: "subscribe", filter, who: {} })
    const steps = [
      ...[names.reader, names.runner, this.applicationUser].map(putUser),
      submit({ _tag: "CreateTopic", tenant, name: names.outputs }),
      submit({ _tag: "CreateTopic", tenant, name: names.journal, mqttFilter: "stored/#" }),
      ...deadLetterTopics.map(opening),
      ...ruleNames.map((name) => putRule(name))
    ]
    for (const step of steps) await insist(this.run, step)
  }

  /** A shovel would declare its queues with other arguments, so this follows their declaration. */
  async startConnector(): Promise<void> {
    await insist(this.run, putConnector())
  }

  /** Goes through the changes in a random order, again and again, while the clients write. */
  async keepChanging(): Promise<void> {
    const { run } = this
    const { random, world } = run
    for (let left: Array<string> = []; run.isWriting;) {
      if (left.length === 0) left = Object.keys(changes)
      const [name] = left.splice(random.int(0, left.length - 1), 1)
      const [make, undo] = changes[name]
      world.note(`operator: ${name}`)
      await insist(run, make)
      run.count(name)
      if (random.chance(0.4)) await this.rotate()
      await world.sleep(random.pick([300, 1500, 3000]))
      await insist(run, undo)
      await world.sleep(random.pick([100, 1000]))
    }
  }

  private async rotate(): Promise<void> {
    const before = this.applicationUser
    await insist(this.run, putUser(`application-${this.rotations + 1}`))
    this.rotations++
    await insist(this.run, deleteUser(before))
    this.run.count("rotated user")
  }
}
