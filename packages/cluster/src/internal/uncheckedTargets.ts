/**
 * The targets that store a position in a partition, and the offset from which each of them may have the records of another history.
 *
 * A connector sends nothing before it has checked its target. So a target that has later offsets than the log had at the first opening since
 * that check proves that the data directory was rolled back.
 */
import { createHash } from "node:crypto"
import type { DefinitionSet } from "@effectmq/metadata/core/DefinitionTable"
import { type Image, isEveryNodeAtLeast } from "@effectmq/metadata/core/Image"
import { AnyConnector, anyConnectors, type OptionsOf, sentTopicOf } from "@effectmq/schemas/metadata/Connector"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { UncheckedTarget } from "@effectmq/schemas/state/PartitionForks"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"

export type Target = Omit<UncheckedTarget, "from">

/** An earlier release sends records without recording a check. */
const checksSince = "0.7.1"

/** It is a hash, because an endpoint can contain a password. */
const locationOf = ({ folder, iceberg, s3 }: OptionsOf<"parquet">): string =>
  createHash("sha256")
    .update(JSON.stringify([folder, s3?.endpoint, s3?.bucket, s3?.prefix].map((part = "") => part.replace(/\/$/, ""))))
    .update(iceberg?.table ?? "")
    .digest("hex")
    .slice(0, 16)

const readTargets = ({ byName }: DefinitionSet): ReadonlyMap<string | undefined, ReadonlyArray<Target>> => {
  const targetsByTopic = new Map<string | undefined, Array<Target>>()
  for (const [name, { value }] of byName.inOrder()) {
    // A connector that a later release has defined must not keep a partition from opening.
    const connector = Schema.decodeUnknownOption(AnyConnector)(JSON.parse(value))
    if (Option.isNone(connector)) continue
    const { options, run } = connector.value
    if (options.type !== "postgres" && options.type !== "parquet") continue
    const target = options.type === "parquet" ? { run, location: locationOf(options) } : { run }
    const topic = sentTopicOf(name, options)
    if (targetsByTopic.get(topic)?.push(target) === undefined) targetsByTopic.set(topic, [target])
  }
  return targetsByTopic
}

const targetsBySet = new WeakMap<DefinitionSet, ReturnType<typeof readTargets>>()

export const targetsOf = (image: Image, { name, tenant }: Topic): ReadonlyArray<Target> => {
  const connectors = image.definitions.setOf(anyConnectors.kind, tenant)
  const targetsByTopic = targetsBySet.get(connectors) ?? readTargets(connectors)
  targetsBySet.set(connectors, targetsByTopic)
  return targetsByTopic.get(name) ?? []
}

/** A connector keeps its run when it is edited, and another connector continues the files at the same location. */
export const isSameTarget = (one: Target, other: Target): boolean =>
  one.run === other.run || (one.location !== undefined && one.location === other.location)

/** The unchecked targets after an opening of a log that ends at `end`. A target that is still unchecked keeps its earlier offset. */
export const uncheckedAfterOpening = (
  image: Image,
  topic: Topic,
  before: ReadonlyArray<UncheckedTarget>,
  end: number
): ReadonlyArray<UncheckedTarget> =>
  isEveryNodeAtLeast(image, checksSince)
    ? targetsOf(image, topic).map((target) => ({
        ...target,
        from: Math.min(end, ...before.filter((one) => isSameTarget(one, target)).map(({ from }) => from))
      }))
    : []
