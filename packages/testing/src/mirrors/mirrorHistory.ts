/**
 * The last phase of `MirrorSimulation`. While the mirror is down, the source compacts away the last copied record. The mirror must continue if
 * that is all. It must stop if the source was also restored from an older disk, although no offset has different records on the two sides.
 */
import { batchBaseOffset, batchRecordCount } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { batchesOf } from "../clients/KafkaConnection.js"
import { at, Connection, leaderOf, produce, repeated, type Site } from "./mirrorWorkload.js"
import type { Client, Run } from "../cluster/Run.js"

export const statesTopic = "states"

const partition = { topic: statesTopic, index: 0 }
const settings = [
  { key: "cleanup.policy", value: "compact" },
  { key: "min.cleanable.dirty.ratio", value: "0.01" },
  { key: "segment.ms", value: "300" }
]

interface Sites {
  readonly source: Site
  readonly target: Site
  /** Describes the stopped topics. */
  stopped(): ReadonlyArray<string>
}

export const checkHistories = async (run: Run, { source, stopped, target }: Sites): Promise<void> => {
  const until = (what: string, site: Site, isDone: (client: Client) => Promise<boolean>) =>
    run.until(
      what,
      repeated(run, what, async (client) => ((await isDone(at(run, site, client))) ? [] : ["not yet", ...stopped()]))
    )
  let endOffset = 0
  const write = async (client: Client, key: string) => {
    const builder = new RecordBatchBuilder({ sizeBytes: 256 })
    builder.append(Date.now(), key, Buffer.from(key))
    endOffset = 1 + (await produce(await leaderOf(client, partition), partition, builder.finish()))
    return true
  }
  const copyEndsAt = (offset: number) =>
    until(
      `the copy ends at ${offset}`,
      target,
      async (client) => (await (await leaderOf(client, partition)).endOffset(partition)) === offset
    )
  const compactWhileDown = async (meanwhile = () => {}) => {
    const lastOffset = endOffset - 1
    await copyEndsAt(endOffset)
    for (const node of target) node.kill("kept")
    meanwhile()
    await until("the source compacts the last copied offset", source, async (client) => {
      await write(client, "hot")
      const { errorCode, records } = await (await leaderOf(client, partition)).fetch(partition, lastOffset)
      const next = batchesOf(records).find((batch) => batchRecordCount(batch) > 0)
      return errorCode === 0 && next !== undefined && batchBaseOffset(next) > lastOffset
    })
    for (const node of target) node.start()
  }

  await until("the source has a cold and a hot key", source, async (client) => {
    await new Connection(client).createTopicWith(statesTopic, 1, -1, settings)
    return (await write(client, "cold")) && write(client, "hot")
  })
  await compactWhileDown()
  await copyEndsAt(endOffset)
  run.count("compacted tails that were followed")

  // The other replicas would repair a node of a larger source.
  if (source.length > 1) return
  const [node] = source
  const backup = node.disk.restarted("kept")
  await until("the source has a key that its backup lacks", source, (client) => write(client, "lost"))
  const copiedEnd = endOffset
  await compactWhileDown(() => {
    node.kill("kept")
    node.disk = backup
    node.start()
  })
  const isFound = () => stopped().some((reason) => reason.includes("only the copy has the record"))
  await run.until("the mirror stops", () => (isFound() ? [] : ["it does not", ...stopped()]))
  await copyEndsAt(copiedEnd)
  run.count("restores that were found")
}
