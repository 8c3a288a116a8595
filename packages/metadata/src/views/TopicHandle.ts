/**
 * Refers to one topic for as long as it exists. The handle follows the topic's configuration, and closes when the topic is deleted.
 * It never refers to a later topic of the same name.
 *
 * A handle needs no cleanup unless it is watched. All watched handles of a node share one listener, which visits only the topics that changed.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { topicWithId } from "../core/image/Image.js"
import type { MetadataService } from "../Metadata.js"

type Source = Pick<MetadataService, "image" | "onChange">

export interface TopicWatcher {
  changed?(after: Topic, before: Topic): void
  /** It is called once, and the watch ends. */
  closed(): void
}

class Watchers {
  private readonly byTopicId = new Map<number, Set<TopicWatcher>>()
  private stopListening = () => {}

  constructor(private readonly metadata: Source) {}

  add(topicId: number, watcher: TopicWatcher): () => void {
    if (this.byTopicId.size === 0) this.listen()
    const watchers = this.byTopicId.get(topicId) ?? new Set()
    this.byTopicId.set(topicId, watchers.add(watcher))
    return () => this.remove(topicId, watcher)
  }

  private remove(topicId: number, watcher: TopicWatcher): void {
    const watchers = this.byTopicId.get(topicId)
    if (watchers?.delete(watcher) !== true) return
    if (watchers.size === 0) this.byTopicId.delete(topicId)
    if (this.byTopicId.size === 0) this.stopListening()
  }

  private listen(): void {
    this.stopListening = this.metadata.onChange(({ topics }) => {
      for (const { topicId } of topics.removed.values()) {
        for (const watcher of this.byTopicId.get(topicId) ?? []) {
          this.remove(topicId, watcher)
          watcher.closed()
        }
      }
      for (const { after, before } of topics.changed.values())
        for (const watcher of this.byTopicId.get(after.topicId) ?? []) watcher.changed?.(after, before)
    })
  }
}

const watchersBySource = new WeakMap<Source, Watchers>()

export class TopicHandle {
  /** @param known the topic as this node's metadata have shown it at some time */
  constructor(
    private readonly metadata: Source,
    private known: Topic
  ) {}

  /** The topic as it is now, or undefined once it has been deleted. */
  get current(): Topic | undefined {
    const { name, tenant, topicId } = this.known
    const topic = topicWithId(this.metadata.image(), tenant, name, topicId)
    this.known = topic ?? this.known
    return topic
  }

  /** The topic as it is now, or as the handle last saw it before its deletion. */
  get latest(): Topic {
    return this.current ?? this.known
  }

  get isClosed(): boolean {
    return this.current === undefined
  }

  /** The watcher is called inside each change of the topic, or at once if the handle is closed. Returns how to end the watch. */
  watch(watcher: TopicWatcher): () => void {
    if (this.isClosed) {
      watcher.closed()
      return () => {}
    }
    const watchers = watchersBySource.get(this.metadata) ?? new Watchers(this.metadata)
    watchersBySource.set(this.metadata, watchers)
    return watchers.add(this.known.topicId, watcher)
  }
}
