/**
 * The ways in which rules and connectors make a broker hold memory.
 */
import { type Request, webhookServer } from "../../support/Pipelines.js"
import { type Cause, int32, range, receipts } from "./Cause.js"
import { produceCompressed } from "./kafkaCauses.js"

/** Each of these webhooks then gets the whole backlog, unless it is deleted first. */
const recoveringCount = 12

/** A rule fills a topic, and webhooks begin on its backlog while their server does not answer. The first must catch up. */
export const stalledWebhooks =
  (count: number, partitions: number): Cause =>
  async (world) => {
    const topic = world.newName()
    await world.admin("PUT", `topics/${topic}`, { partitions })
    const actions = [{ to: "topic", topic, payload: "${payload}" }]
    await world.admin("PUT", `rules/${topic}`, { sql: `SELECT * FROM "${topic}/#"`, actions })
    const [publisher, filling] = [await world.mqtt(), "x".repeat(world.messageBytes)]
    const publish = (_: Buffer, number: number) =>
      publisher.publishAsync(`${topic}/${number}`, `${number}:${filling}`, { qos: 1 })
    const received = receipts(world, await world.flood(publish, 1 / 4))

    let [isStalled, recover] = [true, () => {}]
    const recovery = new Promise<void>((resolve) => {
      recover = resolve
    })
    const statusOf = ({ body, url }: Request) => {
      if (isStalled || Number(url.slice(1)) >= recoveringCount) return 503
      if (url === "/0") for (const line of body.trimEnd().split("\n")) received.add(int32(Number.parseInt(line, 10)))
      return 204
    }
    const { host } = await webhookServer(statusOf, () => recovery)
    const paths = range(count).map((at) => `connectors/${topic}${at}`)
    const webhook = { type: "webhook", topic, batch: "text", start: "earliest", timeoutSeconds: 5 }
    for (const [at, path] of paths.entries()) await world.admin("PUT", path, { ...webhook, url: `http://${host}/${at}` })
    const hasTimedOut = async () => /no answer/.test((await world.admin("GET", paths[11])).status?.problem ?? "")
    await world.until(hasTimedOut, "the twelfth webhook has waited in vain")
    return async () => {
      isStalled = false
      recover()
      for (const path of paths.slice(1)) await world.admin("DELETE", path)
      await received.all()
      for (const path of [paths[0], `rules/${topic}`, `topics/${topic}`]) await world.admin("DELETE", path)
    }
  }

/** Webhooks have to decompress the batches of all partitions, while their server fails. Only the first one recovers. */
export const compressedBatches =
  (webhookCount: number): Cause =>
  async (world) => {
    const [topic, partitions] = [world.newName(), 36]
    await world.admin("PUT", `topics/${topic}`, { partitions })
    const count = await produceCompressed(world, topic, partitions)
    let isStalled = true
    const keys = new Set<unknown>()
    const { host } = await webhookServer(({ headers, url }) => {
      if (isStalled || url !== "/0") return 503
      keys.add(headers["idempotency-key"])
      return 204
    })
    const paths = range(webhookCount).map((at) => `connectors/${topic}${at}`)
    const [path, ...others] = paths
    const webhook = { type: "webhook", topic, start: "earliest", body: "${offset}" }
    for (const [at, one] of paths.entries()) await world.admin("PUT", one, { ...webhook, url: `http://${host}/${at}` })
    await world.until(async () => /503/.test((await world.admin("GET", path)).status?.problem ?? ""), "the webhook has failed")
    await world.isServed()
    return async () => {
      isStalled = false
      for (const other of others) await world.admin("DELETE", other)
      await world.until(
        () => keys.size === count,
        () => `all ${count} acknowledged records arrive, but only ${keys.size} did`
      )
      for (const one of [path, `topics/${topic}`]) await world.admin("DELETE", one)
    }
  }
