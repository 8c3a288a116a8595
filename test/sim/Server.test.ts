/**
 * The server's own composition as a cluster, with clients of all protocols, under faults; see `ClusterSimulation` of packages/testing.
 */
import { expect, it } from "vitest"
import { isFull, sized } from "../support/Full.js"
import { expectSeedsToPass, runSimulation } from "./runSimulation.js"

const seeds = sized({ test: 2, full: 100 })

it("nothing that was acknowledged is lost, clients get on after the faults, and the replicas agree", {
  timeout: sized({ test: 900_000, full: 3_600_000 })
}, async () => {
  const { sum } = await expectSeedsToPass("server", seeds)
  const counted = [
    "mqtt acknowledgements",
    "kafka acknowledgements",
    "kafka commits",
    "amqp confirms",
    "amqp settlements",
    "amqp 1.0 confirms",
    "amqp 1.0 settlements",
    "later records",
    "messages passed on to a queue"
  ]
  for (const name of [...counted, "shards compared"]) expect(sum(name), name).toBeGreaterThan(10 * seeds)
  for (const name of ["kafkajs", "mqttjs", "amqplib", "rhea"]) expect(sum(`acknowledged to ${name}`), name).toBeGreaterThan(seeds)
  expect(sum("resubscriptions")).toBeGreaterThan(2 * seeds)
  expect(sum("damaged disks that the operator emptied")).toBe(0)
  if (isFull)
    for (const name of ["at promised", "at copied", "replace", "drain", "reassignments", "damageFile", "loseQuorum", "recreate"])
      expect(sum(name), name).toBeGreaterThan(0)
  if (isFull) expect(sum("wrongClock")).toBeGreaterThan(0)
})

it("clients of running nodes notice no restart, drain, balancing, or added or removed node", {
  timeout: sized({ test: 900_000, full: 3_600_000 })
}, async () => {
  const { sum } = await expectSeedsToPass("planned", seeds)
  for (const name of ["publishes without confirms", "amqp acknowledgements of residents", "mqtt acknowledgements of residents"])
    expect(sum(name), name).toBeGreaterThan(10 * seeds)
  for (const name of isFull ? ["restart", "drain", "balance", "addNode", "removeNode"] : ["restart"])
    expect(sum(name), name).toBeGreaterThan(0)
})

it("consumers get the same promises on one node, on three, and through planned moves", {
  timeout: sized({ test: 900_000, full: 3_600_000 })
}, async () => {
  const { sum } = await expectSeedsToPass("consumers", sized({ test: 4, full: 40 }))
  const happenings = [
    "routes that an owner narrowed",
    "shared messages that a member left to another",
    "queue messages that a consumer left to another",
    "refusals of a second exclusive consumer",
    "priority queues read",
    "dead letters",
    "share acknowledgements",
    "commits of orderly consumers",
    "restart"
  ]
  for (const name of happenings) expect(sum(name), name).toBeGreaterThan(0)
})

it("a message that follows a SUBACK arrives while the owners of filters fail", {
  timeout: sized({ test: 900_000, full: 3_600_000 })
}, async () => {
  const { sum } = await expectSeedsToPass("fleet", sized({ test: 1, full: 10 }))
  expect(sum("routes that an owner narrowed")).toBeGreaterThan(0)
})

it("every acknowledged message has an end, while users, quotas, destinations and rules change", {
  timeout: sized({ test: 900_000, full: 3_600_000 })
}, async () => {
  const { sum } = await expectSeedsToPass("ledger", sized({ test: 2, full: 60 }))
  const ofRules = ["filter", "queue", "topic"].flatMap((source) =>
    ["stored", "dead-lettered"].map((fate) => `rule on a ${source}: ${fate}`)
  )
  const delivered = ["binding from MQTT", "binding from AMQP", "delayed by MQTT 3", "delayed by MQTT 5", "delayed by AMQP"]
  const others = [
    "connector on a queue: delivered",
    "retained: stored",
    "time to live: expired",
    "rotated user",
    "missing destination",
    "limit of retained messages"
  ]
  for (const name of [...ofRules, ...delivered.map((way) => `${way}: delivered`), ...others])
    expect(sum(name), name).toBeGreaterThan(0)
})

it.runIf(isFull)("a node that stops beside a drained one hands its sessions over", { timeout: 900_000 }, async () => {
  await expectSeedsToPass("consumers", 1, 3026)
})

it.runIf(isFull)("a batch with acks=0 does not overtake one that a stopping node forwards", { timeout: 900_000 }, async () => {
  await expectSeedsToPass("consumers", 1, 20007)
})

it.runIf(isFull)(
  "a client that is relayed to a node that is drained or stops is served elsewhere",
  { timeout: 900_000 },
  async () => {
    for (const seed of [30039, 30146]) await expectSeedsToPass("consumers", 1, seed)
  }
)

it.runIf(isFull)("a share group's member cannot accept a record whose lock ended in a move", { timeout: 900_000 }, async () => {
  await expectSeedsToPass("consumers", 1, 30018)
})

it.runIf(isFull)("a group that moves on at once still receives the messages for its queues", { timeout: 900_000 }, async () => {
  for (const seed of [1068, 1140]) await expectSeedsToPass("planned", 1, seed)
})

it("a node that is removed first stores the messages that waited for a move", async () => {
  await expectSeedsToPass("planned", 1, 7)
})

it("topics in a bucket lose no record and leak no object, whatever happens during their merges", {
  timeout: sized({ test: 900_000, full: 3_600_000 })
}, async () => {
  // Seed 4 is short, and has each of these faults.
  const { sum } = await expectSeedsToPass("s3", sized({ test: 1, full: 25 }), 4)
  for (const name of ["at merging", "bucketOutage", "topics deleted during a merge", "objects in the tier"])
    expect(sum(name), name).toBeGreaterThan(0)
})

it.runIf(isFull)(
  "consumers that fetch from followers read each committed record, and no other",
  { timeout: 3_600_000 },
  async () => {
    const { sum } = await expectSeedsToPass("racks", 25)
    expect(sum("fetches from followers")).toBeGreaterThan(10)
    expect(sum("redirects by followers")).toBeGreaterThan(0)
  }
)

it("a seed runs the same way in a new process and after another seed", async () => {
  // The seeds of `planned` are shorter.
  const suite = isFull ? "server" : "planned"
  const [alone, afterAnother] = await Promise.all([
    runSimulation("--suite", suite, "--seed", "2"),
    runSimulation("--suite", suite, "--seeds", "2", "--jobs", "1")
  ])
  expect(afterAnother.ran[1].traceHash).toBe(alone.ran[0].traceHash)
})
