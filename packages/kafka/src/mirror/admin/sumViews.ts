/**
 * Puts together what the nodes know of a mirror. Each knows the lag of its own partitions, and all know the rest from the metadata.
 */
import type { MirroredTopicView, MirrorView } from "@effectmq/schemas/admin/Mirrors"
import { listed, recordDifferencesOf } from "../comparison/differences.js"

const sumTopic = (own: MirroredTopicView, all: ReadonlyArray<MirroredTopicView>): MirroredTopicView => {
  if (own.state !== "copying") return own
  const parts = all.filter(({ state }) => state === "copying")
  const sum = (read: (part: MirroredTopicView) => number) => parts.reduce((total, part) => total + read(part), 0)
  return {
    ...own,
    unknownPartitions: Math.max(0, own.partitions - sum(({ partitions, unknownPartitions }) => partitions - unknownPartitions)),
    lag: sum(({ lag }) => lag),
    lagSeconds: Math.max(...parts.map(({ lagSeconds }) => lagSeconds)),
    skipped: sum(({ skipped }) => skipped),
    problem: parts.find(({ problem }) => problem !== undefined)?.problem
  }
}

const sumMirror = (own: MirrorView, all: ReadonlyArray<MirrorView>): MirrorView => {
  const topicsByNode = all.map(({ topics }) => new Map(topics.map((topic) => [topic.name, topic])))
  const topics = own.topics.map((topic) =>
    sumTopic(
      topic,
      topicsByNode.flatMap((topics) => topics.get(topic.name) ?? [])
    )
  )
  const others = all.flatMap(({ differences = [] }) => differences).filter(({ area }) => area !== "records")
  return {
    ...own,
    problems: [...new Set(all.flatMap(({ problems }) => problems))],
    warnings: [...new Set(all.flatMap(({ warnings }) => warnings))],
    topics,
    ...(own.state === "copying" && {
      differences: listed([...recordDifferencesOf(topics), ...others]),
      isCompared: all.some(({ isCompared }) => isCompared === true)
    })
  }
}

/** Each answer is one mirror or a list of them. The first is that of the node that was asked. */
export const sumViews = (answers: ReadonlyArray<unknown>): unknown => {
  const lists = answers.map((answer) => [answer].flat() as ReadonlyArray<MirrorView>)
  const views = lists[0].map((own) =>
    sumMirror(
      own,
      lists.flat().filter(({ name }) => name === own.name)
    )
  )
  return Array.isArray(answers[0]) ? views : views[0]
}
