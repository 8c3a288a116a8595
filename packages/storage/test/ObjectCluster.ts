/**
 * A workload for an `ObjectWorld`, and its checks. Each topic has one owner, which appends to it, trims it and reads it. A node learns that
 * it has lost a topic only from the store.
 */
import type * as ObjectEngine from "@effectmq/storage/ObjectEngine"
import type { Shard, ShardOptions } from "@effectmq/storage/Shard"
import { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { expect } from "vitest"
import { type ObjectNode, type ObjectWorld, quickMerges } from "./ObjectWorld.js"
import { append, idOf, plainOptions, readAll, run, type StoredRecord } from "./Support.js"

interface Topic {
  readonly name: string
  /** The size of its values. Only large topics get segments before their batches are old. */
  readonly valueBytes: number
  /** Every fourth topic is compacted. Its keys are unique, so that a compaction must keep every record. */
  readonly options: ShardOptions
  owner: ObjectNode
  readonly acknowledged: Map<number, string>
  /** The highest offset that a trim has asked for. */
  trimmedTo: number
  isDeleted: boolean
}

const notOwner = new StorageError({ reason: "not-owner", message: "another node has the topic" })

/** Long enough for a purge, for a sweep after it, and for requests that arrive late. */
const settleMs = quickMerges.purgeAfterMs + quickMerges.sweepIntervalMs + 5000

export class ObjectCluster {
  readonly topics: Array<Topic> = []
  readonly nodes: Array<ObjectNode> = []
  isWriting = true
  private lastNodeId = 0
  private lastValue = 0

  constructor(readonly objects: ObjectWorld) {}

  get liveTopics(): ReadonlyArray<Topic> {
    return this.topics.filter(({ isDeleted }) => !isDeleted)
  }

  async addNode(engineLayer?: typeof ObjectEngine.layer): Promise<ObjectNode> {
    for (;;) {
      let node: ObjectNode | undefined
      const sharing: ObjectEngine.Sharing = {
        nodeId: ++this.lastNodeId,
        mayTake: ({ topic }) =>
          this.liveTopics.some(({ name, owner }) => name === topic && owner === node) ? Effect.void : Effect.fail(notOwner)
      }
      node = await this.objects.start({ sharing }, engineLayer).catch(() => undefined)
      if (node === undefined) continue
      this.nodes.push(node)
      return node
    }
  }

  addTopic(owner: ObjectNode, valueBytes: number): void {
    const name = `t${this.topics.length}`
    const options: ShardOptions = this.topics.length % 4 === 3 ? { ...plainOptions, cleanup: "compact" } : plainOptions
    const topic: Topic = { name, valueBytes, options, owner, acknowledged: new Map(), trimmedTo: 0, isDeleted: false }
    this.topics.push(topic)
    this.give(topic, owner)
  }

  give(topic: Topic, owner: ObjectNode): void {
    topic.owner = owner
    owner.process.post(() => void this.serve(topic, owner).catch((error) => this.objects.world.fail(error)))
  }

  /** Gives the topics of a node to another one. The first node is not told. */
  failOver(from: ObjectNode, to: ObjectNode): void {
    for (const topic of this.liveTopics) if (topic.owner === from) this.give(topic, to)
  }

  /** The owner removes the topic at once. A broker repeats a removal that fails, so `verify` does that too. */
  delete(topic: Topic): void {
    topic.isDeleted = true
    const { engine, process } = topic.owner
    process.post(() => void run(engine.remove(idOf(topic.name))).catch(() => {}))
  }

  private async serve(topic: Topic, node: ObjectNode): Promise<void> {
    const { process } = node
    const tolerate = (error: unknown) => {
      if (!(error instanceof StorageError || error instanceof OffsetOutOfRange) || (error as StorageError).reason === "corrupt")
        throw error
      return undefined
    }
    let shard: Shard | undefined
    // A former owner keeps writing until the store fences it.
    while (!topic.isDeleted && (topic.owner === node || (shard !== undefined && this.isWriting))) {
      shard ??= await node.open(topic.name, topic.options).catch(tolerate)
      const current = shard
      if (current !== undefined && !this.isWriting) return
      if (current !== undefined) {
        const value = `<${topic.name}:${++this.lastValue}>`
        append(current, [{ key: `k${this.lastValue}`, value: value.padEnd(topic.valueBytes) }]).then(
          (offset) => {
            expect(topic.acknowledged.get(offset), `offset ${offset} of ${topic.name} was given twice`).toBeUndefined()
            topic.acknowledged.set(offset, value)
          },
          (error: StorageError) => {
            if (error.reason === "fenced" && shard === current) shard = undefined
          }
        )
        const choice = process.random()
        if (choice < 0.02) {
          const offset = Math.floor(current.committedOffset() * process.random() * 0.6)
          topic.trimmedTo = Math.max(topic.trimmedTo, offset)
          run(current.trim(offset)).catch(tolerate)
        } else if (choice < 0.03) readAll(current).then((records) => this.checkRecords(topic, records), tolerate)
        else if (choice < 0.05) current.snapshotSlot?.()?.write(Buffer.from(value))
      }
      await process.sleep(50 + 300 * process.random())
    }
  }

  private checkRecords({ acknowledged, name }: Topic, records: ReadonlyArray<StoredRecord>): void {
    const wrong = records.filter(({ offset, value }) => acknowledged.has(offset) && acknowledged.get(offset) !== value?.trim())
    expect(wrong, `changed records of ${name}`).toEqual([])
    expect(new Set(records.map(({ value }) => value)).size, `duplicates in ${name}`).toBe(records.length)
  }

  private async checkTopics(): Promise<void> {
    for (const topic of this.liveTopics) {
      const { acknowledged, name, owner, trimmedTo } = topic
      const records = await owner.run(async () => {
        // A former owner may have taken the topic back. A released shard is checked against its manifest.
        owner.engine.release?.(idOf(name))
        return readAll(await owner.open(name, topic.options))
      })
      this.checkRecords(topic, records)
      const offsets = new Set(records.map(({ offset }) => offset))
      const lost = [...acknowledged.keys()].filter((offset) => offset >= trimmedTo && !offsets.has(offset))
      expect(lost, `lost offsets of ${name}`).toEqual([])
    }
  }

  /** Ends the faults and the writes. Checks that no acknowledged record is lost, and that the store holds nothing else. */
  async verify(): Promise<void> {
    const { objects } = this
    const { world } = objects
    objects.treat = () => undefined
    for (const { process } of this.nodes) process.resume()
    await world.sleep(1000)
    this.isWriting = false
    await world.sleep(11_000)
    const nodes = this.nodes.filter(({ process }) => process.alive)
    const removeDeleted = async (from: ReadonlyArray<ObjectNode>) => {
      for (const { isDeleted, name } of this.topics)
        if (isDeleted) for (const node of from) await node.run(() => run(node.engine.remove(idOf(name))))
    }
    await removeDeleted(nodes)
    await this.checkTopics()
    await world.sleep(settleMs)
    const copies = [...objects.objects().values()].flatMap((content) => content.match(/<t\d+:\d+>/g) ?? []).sort()
    const isLive = (value: string) => this.liveTopics.some(({ name }) => value.startsWith(`<${name}:`))
    const leaked = copies.filter((value, index) => !isLive(value) || copies[index - 1] === value)
    expect(leaked.slice(0, 3).map((value) => [value, objects.holding(value)])).toEqual([])

    // A new owner has nothing but the store.
    for (const { process } of nodes) process.kill()
    const last = await this.addNode()
    for (const topic of this.liveTopics) topic.owner = last
    await this.checkTopics()
    for (const topic of this.topics) topic.isDeleted = true
    await removeDeleted([last])
    await world.sleep(quickMerges.sweepIntervalMs + 1000)
    // Seals and other objects of their size stay for a month. A check of the store's conditions can leave six bytes.
    const left = [...objects.objects()].filter(
      ([key, content]) => !/^(log|check)\//.test(key) || content.length > 256 || /<t\d+:/.test(content)
    )
    expect(left.map(([key]) => key)).toEqual([])
  }
}
