/**
 * The numbers that one run of a rule or connector stores for one partition. They lie among the positions of the partition's shard group.
 *
 * | key among the positions | value                                                             |
 * | ----------------------- | ----------------------------------------------------------------- |
 * | `<run>`                 | the position                                                      |
 * | `<run>/life`            | the `LogLife` in which the position was taken                     |
 * | `<run>/fork`            | the id of the newest common fork when the position was taken      |
 * | `<run>/fork-<id>`       | 1 if that private fork applied when the target was last asked     |
 * | `<run>/target`          | the `targetId` of the sink                                        |
 * | `<run>/first`           | the first offset that this target has to get again if it loses it |
 * | `<run>/taken`           | the offset after the last record that the sink has taken          |
 * | `<run>/checksums`       | the first offset whose record has a checksum in its id            |
 * | `<run>/shared`          | the first offset whose output ids a second site can derive        |
 * | `<run>/handover`        | the id of the last `Handover` that the run has seen               |
 * | `<run>/inherited`       | the end of the records that have the names of the mirror's source |
 * | `<run>/successor`       | 1 if the run continues the one at the mirror's source             |
 * | `<run>/refused`         | the first offset whose dead letter the mirror may not have copied |
 * | `<run>/kept`            | in a connector's own topic: the end of the next delayed trim      |
 * | `<run>/kept-at`         | the time at which that end was the position                       |
 * | `site-<shared id>`      | the id of the last `Handover` that any run has continued          |
 */
import type { StreamPositions } from "@effectmq/messaging/bound/StreamPositions"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { Shard } from "@effectmq/storage/Shard"
import type { TrimKey } from "./DelayedTrim.js"
import type { LogLife } from "./LogLife.js"

type Key =
  | ""
  | "/life"
  | "/fork"
  | `/fork-${number}`
  | "/target"
  | "/first"
  | "/taken"
  | "/checksums"
  | "/shared"
  | "/handover"
  | "/inherited"
  | "/successor"
  | "/refused"
  | TrimKey

export interface ReadLog {
  readonly topic: () => Topic
  readonly shard: Shard
  readonly life: LogLife
  readonly positions: StreamPositions
}

export class RunState {
  constructor(
    private readonly run: string,
    private readonly log: ReadLog
  ) {}

  get(key: Key): number | undefined {
    const { positions, shard, topic } = this.log
    return positions.get(topic().topicId, shard.id.partition, this.run + key)
  }

  set(key: Key, value: number | undefined): void {
    const { positions, shard, topic } = this.log
    positions.set(topic().topicId, shard.id.partition, value, this.run + key)
  }

  /** Like `set`, and waits until the value is durable. `get` returns the value even if the write fails. */
  store(key: Key, value: number) {
    const { positions, shard, topic } = this.log
    return positions.store(topic().topicId, shard.id.partition, value, this.run + key)
  }
}
