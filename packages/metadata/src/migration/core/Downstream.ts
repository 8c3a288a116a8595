/**
 * Finds the connectors that the outputs of some rules can reach, also through other rules, streams, and topics that are bound to MQTT.
 *
 * MQTT topics are compared by their first level only, and a placeholder matches every name. So the search is linear, and errs towards more.
 */
import { type ConnectorOptions, sentTopicOf } from "@effectmq/schemas/metadata/Connector"
import type { Rule, RuleAction } from "@effectmq/schemas/metadata/Rule"
import { streamOfTopic, type Topic } from "@effectmq/schemas/metadata/Topic"

/** Where messages are written or read. The name `*` stands for any name. */
type Place = readonly [kind: "mqtt" | "topic" | "queue" | "connector", name: string]

interface Reader {
  readonly connector?: string
  readonly writes: ReadonlyArray<Place>
}

const placeOf = (kind: Place[0], text: string): Place => {
  const name = kind === "mqtt" ? (text.split("/")[0] as string) : text
  return [kind, name.includes("${") || name === "+" || name === "#" ? "*" : name]
}

const targetsOf = (action: RuleAction): ReadonlyArray<Place> => {
  if (action.to === "exchange")
    return [
      ["queue", "*"],
      ["mqtt", "*"]
    ]
  return [placeOf(action.to, action.to === "queue" ? action.queue : action.to === "connector" ? action.connector : action.topic)]
}

const sourcesOf = (sql: string): ReadonlyArray<Place> =>
  Array.from(sql.matchAll(/\bfrom\s*((?:["'][^"']*["']\s*,?\s*)+)/gi)).flatMap(([, list = ""]) =>
    Array.from(list.matchAll(/["']\$(topic|queue)s\/([^"']*)["']|["']([^"']*)["']/g), ([, kind, name = "", filter = ""]) =>
      kind === undefined ? placeOf("mqtt", filter) : placeOf(kind === "topic" ? "topic" : "queue", name)
    )
  )

/** Such a rule keeps a position, so it misses nothing while it is paused. */
export const readsOnlyTopics = ({ sql }: Rule): boolean => sourcesOf(sql).every(([kind]) => kind === "topic")

export class Downstream {
  /** Each reader is listed under its place, and under the kind alone for a writer to any name. */
  readonly #readersByKey = new Map<string, Array<Reader>>()

  constructor() {
    // Any queue may be bound to amq.topic.
    this.#add([["mqtt", "*"]], { writes: [["queue", "*"]] })
  }

  addRule({ actions, sql }: Rule): void {
    this.#add(sourcesOf(sql), { writes: actions.flatMap(targetsOf) })
  }

  addTopic(topic: Topic): void {
    const [{ mqttFilter, name }, stream] = [topic, streamOfTopic(topic)]
    if (stream !== undefined) this.#add([placeOf("queue", stream)], { writes: [placeOf("topic", name)] })
    if (mqttFilter === undefined) return
    const places = [placeOf("mqtt", mqttFilter), placeOf("topic", name)]
    this.#add(places, { writes: places })
  }

  addConnector(connector: string, options: ConnectorOptions): void {
    const [topic, queue] = [
      sentTopicOf(connector, options),
      options.type === "shovel" && options.from?.url === undefined ? options.from?.queue : undefined
    ]
    const places = [
      placeOf("connector", connector),
      topic !== undefined && placeOf("topic", topic),
      queue !== undefined && placeOf("queue", queue),
      options.filter !== undefined && placeOf("mqtt", options.filter)
    ]
    this.#add(
      places.filter((place) => place !== false),
      { connector, writes: [] }
    )
  }

  connectorsAfter(rules: ReadonlyArray<Rule>): ReadonlySet<string> {
    const [keys, connectors] = [new Set<string>(), new Set<string>()]
    const write = ([kind, name]: Place) => (name === "*" ? keys.add(kind) : keys.add(`${kind}/${name}`).add(`${kind}/*`))
    for (const { actions } of rules) actions.flatMap(targetsOf).forEach(write)
    // The loop also visits the keys that it adds.
    for (const key of keys) {
      for (const { connector, writes } of this.#readersByKey.get(key) ?? []) {
        if (connector !== undefined) connectors.add(connector)
        writes.forEach(write)
      }
    }
    return connectors
  }

  #add(places: ReadonlyArray<Place>, reader: Reader): void {
    for (const [kind, name] of places)
      for (const key of [kind, `${kind}/${name}`]) this.#readersByKey.getOrInsert(key, []).push(reader)
  }
}
