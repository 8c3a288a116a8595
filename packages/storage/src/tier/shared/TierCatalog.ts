/**
 * A replica's view of its group's objects in the shared tier: the content of the shard `__effectmq-tier`, as `SharedTierState` of the
 * schemas describes it.
 *
 * Invariant: the view changes only when the shard has stored a batch, and before that append is answered. It never shows an uncommitted change.
 */
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { sharedTierTopic } from "@effectmq/schemas/ReservedTopics"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { SharedObject, SharedStart, StoreMark, TierKeepers } from "@effectmq/schemas/state/SharedTierState"
import { ForwardingShard } from "../../shards/ForwardingShard.js"
import type { AppendCallback, Shard, ShardOptions, StoredOptions } from "../../Shard.js"
import type { ShardIncarnation } from "../../ports/SharedTier.js"
import { type Run, rowOf, runOf } from "../../objects/Run.js"
import { type Cleanings, WrapperCleanings } from "../../shards/WrapperCleanings.js"

export const catalogId: ShardId = { tenant: "default", topic: sharedTierTopic, partition: 0 }
export const catalogOptions: ShardOptions = { durability: "fsync", cleanup: "compact", segmentBytes: 1024 * 1024 }

export interface ObjectRow extends Omit<SharedObject, "run"> {
  /** The shard's name in its group. */
  readonly shard: string
  readonly run: Run
}

export interface ShardRows {
  /** Changes with every change of these rows, and is never used again. */
  revision: number
  start: SharedStart | undefined
  readonly objects: Map<string, ObjectRow>
}

/** An undefined value removes the key. */
export type Change = readonly [key: string, value: unknown]

export const begin: Change = ["shared", true]

export const putStoreMark = (key: string): Change => ["mark", key]

export const putKeepers = (keepers: ReadonlyArray<string>): Change => ["keepers", keepers.length === 0 ? undefined : keepers]

export const putStart = (shard: string, start: SharedStart | undefined): Change => [`${shard}@`, start]

export const putObject = ({ atMs, born, generation, lineage, run, shard, state }: ObjectRow): Change => [
  `${shard}@${run.object}`,
  { state, lineage, born, run: rowOf(run), generation, atMs } satisfies SharedObject
]

export const forgetObject = ({ run, shard }: ObjectRow): Change => [`${shard}@${run.object}`, undefined]

export const encodeChanges = (changes: ReadonlyArray<Change>, nowMs: number): Buffer => {
  const builder = new RecordBatchBuilder({ sizeBytes: 512 })
  for (const [key, value] of changes)
    builder.append(nowMs, key, value === undefined ? undefined : Buffer.from(JSON.stringify(value)))
  return builder.finish()
}

/** A journal takes over the shards that exist when it begins, and with them the rows of earlier lineages. */
export const belongsTo = (row: ShardIncarnation, shard: ShardIncarnation | undefined): boolean =>
  shard !== undefined && shard.born === (row.lineage === shard.lineage ? row.born : 0)

export class TierCatalog {
  isBegun = false
  storeMark: string | undefined
  keepers: ReadonlyArray<string> = []
  readonly rowsByShard = new Map<string, ShardRows>()
  /** The objects in the states `going` and `abandoned`, by the keys of their records. */
  readonly givenUpByKey = new Map<string, ObjectRow>()
  /** Counts the changes of rows, and the trims of the group's shards. Both can move a shard's start. */
  readonly cleanings = new WrapperCleanings()

  constructor(private readonly onBegun: () => void) {}

  /** Returns the function that applies the batch. Throws if a record is unreadable, because skipping it would hide the records of an object. */
  decode(batch: Uint8Array): () => void {
    const steps: Array<() => void> = []
    forEachRecord(batch, ({ key, value }) => void steps.push(this.decodeRecord(String(key), value?.toString())))
    return () => {
      for (const step of steps) step()
    }
  }

  /** Whether the object's row is still this one. */
  has(row: ObjectRow): boolean {
    return this.rowsByShard.get(row.shard)?.objects.get(row.run.object) === row
  }

  clear(): void {
    this.isBegun = false
    this.storeMark = undefined
    this.keepers = []
    this.rowsByShard.clear()
    this.givenUpByKey.clear()
    this.cleanings.count++
  }

  private decodeRecord(key: string, value: string | undefined): () => void {
    if (key === begin[0]) {
      return () => {
        this.isBegun = true
        this.onBegun()
      }
    }
    if (key === "mark") {
      const storeMark = value === undefined ? undefined : parseChecked(StoreMark, value)
      return () => void (this.storeMark = storeMark)
    }
    if (key === "keepers") {
      const keepers = value === undefined ? [] : parseChecked(TierKeepers, value)
      return () => void (this.keepers = keepers)
    }
    const at = key.lastIndexOf("@")
    const [shard, object] = [key.slice(0, at), key.slice(at + 1)]
    if (object === "") {
      const start = value === undefined ? undefined : parseChecked(SharedStart, value)
      return () => this.change(shard, (rows) => void (rows.start = start))
    }
    const stored = value === undefined ? undefined : parseChecked(SharedObject, value)
    return () => {
      const row = stored && { ...stored, shard, run: runOf(stored.run) }
      this.change(shard, ({ objects }) => void (row === undefined ? objects.delete(object) : objects.set(object, row)))
      if (row?.state === "going" || row?.state === "abandoned") this.givenUpByKey.set(key, row)
      else this.givenUpByKey.delete(key)
    }
  }

  private change(shard: string, edit: (rows: ShardRows) => void): void {
    const rows = this.rowsByShard.get(shard) ?? { revision: 0, start: undefined, objects: new Map() }
    edit(rows)
    rows.revision = ++this.cleanings.count
    if (rows.start === undefined && rows.objects.size === 0) this.rowsByShard.delete(shard)
    else this.rowsByShard.set(shard, rows)
  }
}

/** The catalog's shard on this node. It applies each batch that it has stored to the view. */
export class CatalogShard extends ForwardingShard {
  constructor(
    stored: Shard,
    private readonly catalog: TierCatalog
  ) {
    super(stored, stored.id)
  }

  cleanings(): Cleanings | undefined {
    return this.shard.cleanings?.()
  }

  override append(batch: Uint8Array, done: AppendCallback): number {
    return super.append(batch, this.applying(batch, done))
  }

  override appendStored(batch: Uint8Array, done: AppendCallback, options?: StoredOptions): number {
    return super.appendStored(batch, this.applying(batch, done), options)
  }

  /** The batch is decoded at once, because the engine may reuse its memory. */
  private applying(batch: Uint8Array, done: AppendCallback): AppendCallback {
    const apply = this.catalog.decode(batch)
    return (error, baseOffset) => {
      if (error === undefined) apply()
      done(error, baseOffset)
    }
  }
}
