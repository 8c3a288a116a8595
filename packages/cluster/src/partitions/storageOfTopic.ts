/**
 * The engine and the replicas that the metadata record of a topic, from what its creator asks for.
 */
import { usualCopiesOf } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { checkReplicas } from "@effectmq/metadata/core/placement/TopicReplicas"
import { InvalidField, type MetadataError } from "@effectmq/schemas/metadata/MetadataError"
import type { ShardEnginesService } from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"

export interface TopicStorage {
  readonly engine: string
  readonly replicas?: number | undefined
}

const journalReplicas = 3

/** Engine `journal` is engine `file` with replicas. `before`: of a topic that exists. */
export const storageOfTopic = (
  image: Image,
  { all }: ShardEnginesService,
  wish: TopicStorage,
  before?: TopicStorage
): Effect.Effect<TopicStorage, MetadataError> => {
  const usual = usualCopiesOf(image) ?? 1
  const named = all.find(({ name }) => name === wish.engine)
  const isJournal = wish.engine === "journal" && named === undefined
  const engine = isJournal ? "file" : wish.engine
  const replicated = [before?.replicas ?? 1, usual, journalReplicas].find((count) => count > 1)
  const replicas = wish.replicas ?? (isJournal ? replicated : undefined)
  const wrong = checkReplicas(image, replicas)
  if (wrong !== undefined) return Effect.fail(wrong)
  if (engine === "memory" && replicas !== undefined && replicas > 1) {
    return Effect.fail(
      new InvalidField({ field: "replicas", value: String(replicas), reason: "topics of engine memory are not replicated" })
    )
  }
  // A shared store keeps its own copies. And one replica among others with one is no choice: it is replicated with them.
  const isMoot =
    engine === "memory" || named?.isShared === true || (replicas === 1 && usual === 1 && before?.replicas === undefined)
  return Effect.succeed(replicas === undefined || isMoot ? { engine } : { engine, replicas })
}
