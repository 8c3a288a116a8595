/**
 * The state of a mirrored topic must always fit into the metadata, because a failover cannot finish without storing it.
 */
import { emptyImage } from "@effectmq/metadata/core/image/Image"
import { limits } from "@effectmq/metadata/core/limits"
import * as Definitions from "@effectmq/metadata/Definitions"
import { type MirroredTopic, mirroredTopics, mirrorMarkSetting } from "@effectmq/schemas/metadata/ClusterMirror"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import { reservedLengthOf, StateBudget } from "../src/mirror/StateBudget.js"

const partitionsMax = limits.partitionsPerMirroredTopicMax
const id = "0".repeat(36)
const mark = {
  mirror: "m".repeat(64),
  mirrorId: id,
  sourceClusterId: id,
  sourceTopicId: id,
  hasOwnFilter: true,
  isOrdinary: false
}

/** A topic with divergent records has never fetched, so it has none of the fields that a fetch sets. A topic with seals has no histories. */
const largestStatesOf = (partitions: number): ReadonlyArray<MirroredTopic> => {
  const each = <A>(value: A) => Array.from({ length: partitions }, () => value)
  const [offset, atMs] = [Number.MAX_SAFE_INTEGER, 9_999_999_999_999]
  const seal = { endOffset: offset, abortedTransactions: 9_999_999, isPending: true }
  const common = { ...mark, topicId: 2 ** 31, stopped: "s".repeat(250), completeAtMs: each(atMs) }
  const fetched = {
    ...common,
    sourceEpochs: each({ epoch: 2 ** 31 - 1, offset }),
    undecidedAt: each(offset),
    resumedAt: each(offset),
    seals: each({ ...seal, sourceEndOffset: offset, contactAtMs: atMs })
  }
  const adopted = { unchecked: each(offset), divergent: each({ partition: partitions, from: offset, to: offset }) }
  const sourceHistories = each(offset)
  // A new field of the state does not compile until it is counted here.
  const { divergent, unchecked }: Required<MirroredTopic> = { ...fetched, ...adopted, sourceHistories }
  return [fetched, { ...fetched, seals: undefined, sourceHistories }, { ...common, divergent, unchecked, seals: each(seal) }]
}

describe("the state of a mirrored topic", () => {
  it.each([1, partitionsMax])("fits into its definition and its reservation with %i partitions", (partitions) => {
    const name = "t".repeat(249)
    for (const state of largestStatesOf(partitions)) {
      const { value } = Definitions.put(mirroredTopics, name, state)
      expect(value && Result.isSuccess(value)).toBe(true)
      expect(name.length + JSON.stringify(state).length).toBeLessThanOrEqual(reservedLengthOf({ partitions }))
    }
  })

  it("is refused in advance if the tenant's mirrored topics could outgrow their quota", () => {
    const topicOf = (name: string, key: string) =>
      ({
        tenant: "default",
        name,
        topicId: 1,
        partitions: partitionsMax,
        settings: [{ key, value: JSON.stringify(mark) }]
      }) as unknown as Topic
    const countMax = Math.floor(mirroredTopics.lengthMax / reservedLengthOf({ partitions: partitionsMax }))
    const topics = Array.from({ length: countMax - 1 }, (_, index) => topicOf(`copy-${index}`, mirrorMarkSetting))
    const budget = new StateBudget({ image: () => emptyImage }, { list: () => [...topics, topicOf("local", "other")] })
    budget.reserve("last", 1)
    budget.reserve("last", partitionsMax)
    expect(() => budget.reserve("further", partitionsMax)).toThrow("limit of mirrored topics and partitions")
    expect(() => budget.reserve("copy-0", partitionsMax)).not.toThrow()
    expect(() => budget.reserve("grown", 1, partitionsMax + 1)).toThrow("it has 1025 partitions here")

    const reserveWith = (raised: object) => () =>
      new StateBudget(
        { image: () => emptyImage },
        { list: () => [...topics, topicOf("last", mirrorMarkSetting)] },
        { ...limits, ...raised }
      ).reserve("further", partitionsMax)
    const [mirroredTopicsMax, definitionsLengthMax] = [2 * limits.mirroredTopicsMax, 2 * limits.definitionsLengthMax]
    expect(reserveWith({ definitionsLengthMax })).toThrow("limits.tenant.mirroredTopicsMax")
    expect(reserveWith({ mirroredTopicsMax })).toThrow("limits.tenant.definitionsLengthMax")
    expect(reserveWith({ mirroredTopicsMax, definitionsLengthMax })).not.toThrow()
  })
})
