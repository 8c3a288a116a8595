/**
 * Runs operations against one broker.
 */
import { createHash } from "node:crypto"
import { ErrorCode } from "@effectmq/kafka/codec/ErrorCode"
import { buildBatch } from "../../../packages/kafka/test/support/batches.js"
import { type Fields, RawKafkaClient } from "../../conformance/RawKafkaClient.js"
import { until } from "../../support/Until.js"
import type { Operation } from "./operations.js"

const changesMetadata = ({ api }: Operation): boolean => /^(Create|DeleteTopics|.*Alter)/.test(api)

/** Later requests depend on it, so none is sent before its answer. */
const isAwaited = (operation: Operation): boolean => changesMetadata(operation) || /^(Join|Leave)Group/.test(operation.api)

/** A copy in which `change` has replaced fields, at any depth; where it gives undefined, the field is walked. */
export const mapFields = (
  value: Fields,
  change: (name: string, field: Fields, parent: Fields) => Fields,
  name = "",
  parent?: Fields
): Fields => {
  const changed = change(name, value, parent)
  if (changed !== undefined) return changed
  if (Array.isArray(value)) return value.map((one) => mapFields(one, change))
  if (typeof value !== "object" || value === null || Buffer.isBuffer(value)) return value
  return Object.fromEntries(Object.entries(value).map(([key, field]) => [key, mapFields(field, change, key, value)]))
}

export class Runner {
  private mark = 0

  private constructor(readonly client: RawKafkaClient) {}

  static async open(port: number): Promise<Runner> {
    const client = await RawKafkaClient.open(port)
    const isReady = async () =>
      (await client.topic("barrier")).errorCode === 0 &&
      (await client.call("FindCoordinator", 3, { key: "g" })).errorCode === 0 &&
      (await client.call("OffsetFetch", 7, { groupId: "g" })).errorCode === 0
    await until(isReady, "the broker coordinates groups", 120_000)
    return new Runner(client)
  }

  /** Kafka applies a change after it has answered. It shows one before its logs follow, so it takes two marks to know that they have. */
  async settle(): Promise<void> {
    for (const value of [String(++this.mark), String(++this.mark)]) {
      const name = "delete.retention.ms"
      const resources = [{ resourceType: 2, resourceName: "barrier", configs: [{ name, value }], configurationKeys: [name] }]
      await this.client.call("IncrementalAlterConfigs", 1, { resources })
      const isShown = async () =>
        (await this.client.call("DescribeConfigs", 4, { resources })).results[0].configs[0].value === value
      await until(isShown, "the change is applied")
    }
  }

  /** The answers, with names and topic ids as the operations have them. */
  async run(operations: ReadonlyArray<Operation>, prefix: string, isPipelined: boolean): Promise<ReadonlyArray<Fields>> {
    const { client } = this
    const idByName = new Map<string, string>()
    const nameById = new Map<string, string>()
    const memberByGroup = new Map<string, { readonly memberId: string; readonly generationId: number }>()
    const idOf = (name: string) => idByName.get(name) ?? createHash("md5").update(name).digest("hex")
    const filled = (request: Fields) =>
      mapFields(request, (name, field) => {
        if (name === "records") return buildBatch(field)
        if (name === "topicId") return idOf(field)
        if (field !== "last") return typeof field === "string" ? field.replace("@", prefix) : undefined
        const { generationId = 0, memberId = "" } = memberByGroup.get(request.groupId) ?? {}
        return name === "memberId" ? memberId : generationId
      })
    const learnTopics = async () => {
      await this.settle()
      idByName.clear()
      for (const { name, topicId } of (await client.call("Metadata", 12, { topics: null })).topics) {
        if (!name.includes(prefix)) continue
        idByName.set(name.replace(prefix, "@"), topicId)
        nameById.set(topicId, name.replace(prefix, "@"))
      }
    }
    const answers: Array<Fields> = []
    const sent: Array<readonly [Operation, correlationId: number]> = []
    for (const operation of operations) {
      const { api, request, version } = operation
      sent.push([operation, client.send(api, version, filled(request))])
      if (isPipelined && !isAwaited(operation) && operation !== operations.at(-1)) continue
      for (const [one, correlationId] of sent.splice(0))
        answers.push(
          await client
            .answer(one.api, one.version, correlationId)
            .catch((cause) => Promise.reject(new Error(`${cause.message}: ${JSON.stringify(one)}`)))
        )
      const answer = answers.at(-1)
      if (changesMetadata(operation)) await learnTopics()
      if (api === "JoinGroup" && [0, ErrorCode.memberIdRequired].includes(answer.errorCode))
        memberByGroup.set(request.groupId, answer)
      if (api === "LeaveGroup" && (answer.members[0] ?? answer).errorCode === 0) memberByGroup.delete(request.groupId)
    }
    const topicNames = [...idByName.keys()].map((name) => name.replace("@", prefix))
    await client.call("DeleteTopics", 5, { topicNames, timeoutMs: 30_000 })
    return mapFields(answers, (_, field) =>
      typeof field === "string" ? (nameById.get(field) ?? field.replace(prefix, "@")) : undefined
    )
  }
}
