/**
 * What is searched by a part of its name. A protocol adds its own here.
 */
export interface Finder {
  readonly title: string
  /** Below `/api/v1`; takes `contains` and `limit`. */
  readonly path: ReadonlyArray<string>
  readonly query?: Readonly<Record<string, string>>
  readonly namesOf: (answer: unknown) => ReadonlyArray<string>
  /** Where each name leads. */
  readonly place: string
  /** It is left out while this path does not exist, because its protocol is turned off. */
  readonly needs?: ReadonlyArray<string>
}

/** From a list, or from the list that stands under a key, the same text of each. */
const each =
  (name: string, key?: string) =>
  (answer: unknown): ReadonlyArray<string> => {
    const list = key === undefined ? answer : (answer as Readonly<Record<string, unknown>>)[key]
    return (list as ReadonlyArray<Readonly<Record<string, string>>>).map((item) => item[name] ?? "")
  }

export const finders: ReadonlyArray<Finder> = [
  { title: "MQTT clients", path: ["sessions"], namesOf: each("clientId", "sessions"), place: "clients" },
  { title: "Client errors", path: ["client-errors"], namesOf: each("clientId", "clients"), place: "clients" },
  { title: "Topics", path: ["topics"], namesOf: each("name"), place: "topics" },
  { title: "Queues", path: ["amqp", "queues"], namesOf: each("name"), place: "queues" },
  { title: "Exchanges", path: ["amqp", "exchanges"], namesOf: each("name"), place: "exchanges" },
  { title: "Kafka groups", path: ["groups"], namesOf: each("group"), place: "groups" },
  {
    title: "Kafka clients",
    path: ["connections"],
    query: { protocol: "kafka" },
    namesOf: each("clientId", "connections"),
    place: "kafka-clients"
  },
  {
    title: "AMQP clients",
    path: ["connections"],
    query: { protocol: "amqp" },
    namesOf: each("clientId", "connections"),
    place: "amqp-clients"
  },
  {
    title: "RocketMQ clients",
    path: ["connections"],
    query: { protocol: "rocketmq" },
    namesOf: each("clientId", "connections"),
    place: "rocketmq-clients",
    needs: ["rocketmq-groups"]
  },
  {
    title: "RocketMQ groups",
    path: ["rocketmq-groups"],
    namesOf: each("group"),
    place: "rocketmq-groups",
    needs: ["rocketmq-groups"]
  }
]
