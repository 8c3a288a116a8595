/**
 * After a failover, the topics of a second site have each output of a rule once, although the rule reads its last records again.
 */
import { afterAll, beforeAll, expect, it } from "vitest"
import { ClusterProcesses } from "../../support/ClusterProcesses.js"
import { Broker } from "../../support/MirrorSites.js"
import type { Fields } from "../RawKafkaClient.js"

const eventually = <A>(read: () => A) => expect.poll(read, { timeout: 30_000, interval: 200 })

const countIn = async (site: Broker, topic: string): Promise<number> =>
  (await site.admin("GET", `topics/${topic}/partitions`)).reduce((sum: number, { endOffset }: Fields) => sum + endOffset, 0)

let single: Broker
let cluster: ClusterProcesses

beforeAll(async () => {
  ;[single, cluster] = await Promise.all([Broker.start(), ClusterProcesses.start({ nodes: 3, hasAllProtocols: true })])
  await cluster.holdTheSame()
}, 90_000)
afterAll(() => Promise.all([single?.remove(), cluster?.remove()]))

it.each(["cluster", "single"])("a failover from the site %s repeats no output", { timeout: 120_000 }, async (name) => {
  const node = new Broker(cluster.node(1))
  const [a, b] = name === "single" ? [single, node] : [node, single]
  const [input, keyed, keyless, bound, dead, stream] = ["input", "keyed", "keyless", "bound", "dead", "stream"].map(
    (one) => `${name}.${one}`
  )
  const uncopied = `uncopied.${name}`
  const rule = {
    sql: `SELECT 10 div offset AS share FROM "$topics/${input}"`,
    start: "earliest",
    deadLetterTopic: dead,
    actions: [
      { to: "topic", topic: keyed },
      { to: "topic", topic: keyless, key: "" },
      { to: "exchange", exchange: "amq.topic", routingKey: `${name}.share` },
      { to: "queue", queue: stream },
      { to: "topic", topic: uncopied }
    ]
  }
  const feed = async (site: Broker, count: number) => {
    for (let index = 0; index < count; index++) await site.admin("POST", `records/${input}`, { key: `k${index}`, payload: "" })
  }
  const countsAt = (site: Broker) =>
    Promise.all([input, keyed, keyless, bound, dead, stream].map((topic) => countIn(site, topic)))
  const declare = (site: Broker, queue: string) =>
    site.admin("PUT", `amqp/queues/${queue}`, { arguments: { "x-queue-type": "stream" } })
  // An exchange can also reach a stream that was declared on an existing topic.
  const existing = `existing.${name}`
  await a.admin("PUT", `topics/${existing}`, { partitions: 1 })
  for (const queue of [stream, existing]) await declare(a, queue)
  await a.admin("PUT", `topics/${input}`, { partitions: 1 })
  await a.admin("PUT", `topics/${bound}`, { partitions: 1, mqttFilter: `${name}/#` })
  for (const topic of [keyed, keyless]) await a.admin("PUT", `topics/${topic}`, { partitions: 3 })
  // The first record is a dead letter. The rule cannot pass the others while one of its topics is missing.
  await feed(a, 11)
  await a.admin("PUT", `rules/${name}`, { ...rule, isPaused: true })
  await a.admin("DELETE", `topics/${uncopied}`)
  await a.admin("POST", `rules/${name}/resume`)
  await eventually(() => countsAt(a)).toEqual([11, 10, 10, 10, 1, 10])
  // The mirror stores the rule's position only when it has copied these topics.
  const resources = [{ resourceType: 2, resourceName: "__effectmq_site", configurationKeys: ["/jobs"] }]
  const reports = JSON.parse(atob((await a.call("DescribeConfigs", 4, { resources })).results[0].configs[0].value))
  expect(reports.find(({ topic }: Fields) => topic === input).outputs).toEqual(
    expect.arrayContaining([keyed, bound, dead, stream, existing])
  )
  a.close()
  await feed(a, 5)
  await b.admin("PUT", `mirrors/${name}`, { brokers: [a.address], topics: [`${name}.*`] })
  await b.shows(name, new RegExp(`rule ${name},`))
  await eventually(() => countsAt(b)).toEqual([16, 10, 10, 10, 1, 10])
  await declare(b, stream)

  await b.admin("POST", `mirrors/${name}/failover`)
  await b.admin("PUT", `rules/${name}`, rule)
  await feed(b, 2)
  await eventually(async () => (await b.admin("GET", `rules/${name}`)).status).toMatchObject({ sent: 5 * 17, deadLetters: 1 })
  expect([await countsAt(b), await countIn(b, uncopied)]).toEqual([[18, 17, 17, 17, 1, 17], 17])
})
