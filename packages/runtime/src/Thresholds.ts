/**
 * The sizes above which the broker opens things lazily, shares a file, or works in steps. They change how work is done, never its result.
 * The simulator lowers them for a run, so that a small cluster takes the paths of a large one. Nothing else may change them.
 */
export const thresholds = {
  /** Above this many unopened queues with shards, a virtual host does not wait for them. */
  unopenedQueues: 1000,
  /** Further queues of a link are attached only after the restore of their virtual host, because clients wait for that restore. */
  queuesAttachedInRestore: 1000,
  /** Queues that no client waits for are attached so many at a time. */
  queuesAttachedInBackground: 256,
  /** A larger change of AMQP definitions is applied in steps. */
  definitionsAtOnce: 5000,
  /** An object with more bindings loses them in steps. */
  bindingsAtOnce: 5000,
  /** More queues than this end in steps. */
  queuesEndedAtOnce: 500,
  /** A group opens so many of its partitions or shards at once, and the others in spare time. */
  promptShards: 1024,
  /** A checkpoint that finds more short tails carries most of them in one file. */
  shortTails: 1024,
  /** A tenant with more stored MQTT sessions serves clients before it has rebuilt them all. */
  sessionsAtOnce: 10_000,
  /** A job pauses after this many items even if it has time left. The simulator needs it, because its clock stands still within a turn. */
  itemsPerStep: Number.POSITIVE_INFINITY
}
