/**
 * The memory of every kind of object returns after an orderly and after an abrupt end. test/bench/soak/kinds.mjs has the table of kinds.
 * An object counts as reachable while its name is in a broker's heap. The growth of each heap is a mean over all kinds.
 */
import { it } from "vitest"
import { measureRounds } from "../bench/soak/measureRounds.mjs"

/** Histories that outlive their objects on purpose. Each has a limit that these rounds do not reach. */
const histories = [
  // The metadata's log and its recent commands.
  "Log.entries",
  "LogRows.rows",
  "RecentEntries.entries",
  "Object.recentCommands",
  // In a cluster: the names of recently deleted topics and retained messages, and the last routing key of each link.
  "Context.versionsByName",
  "Removals.atMsByTopic",
  "Wire.read",
  "Wire.written",
  // The newest attempt of each recent sender of forwarded appends.
  "ForwardedAppends.attemptsBySender",
  // The samples for the dashboard's charts.
  "Context.samples",
  "QueueHistory.frames",
  // Recent changes, errors, log lines, slow subscribers and Node's timings of HTTP requests.
  "Context.changes",
  "ErrorTable.entriesByKey",
  "ClientLines.toldByKey",
  "SlowSubscribers.byClientId",
  "SlowSubscribers.entries",
  "SlowSubscribers.least",
  "Context.resourceTimingBuffer"
]

/** Bounded memory whose size follows the traffic or its peak. It varies by more than a round may add. */
const workingMemory = [
  // The batches of live shards that wait for a checkpoint, which starts only at 1 MiB. A removed shard would itself be counted.
  "BatchTail.#batches",
  // The read buffer of a scrub that is under way.
  "Context.runningScrub",
  // Free buffers.
  "Context.freeBySize",
  "Context.freeSmall",
  "Context.freeLarge",
  "RecordBatchBuilder.#writer",
  "SegmentWriter.#freeSlabs",
  // The sizes of the messages since a link's last credit, and the cached indexes of segments.
  "NodeStream.sizes",
  "SegmentTables.#tableBySegment"
]

/** Reused scratch objects still name the last few objects that they served. */
const lastUsersMax = 4

it.concurrent.for([1, 3])(
  "removed objects leave the memory of %i nodes",
  { timeout: 3_600_000 },
  async (nodeCount, { expect }) => {
    const results = await measureRounds({
      nodeCount,
      // A cluster takes one-time steps of about 70 KB in any round, such as new links and larger hash tables. More objects outweigh those.
      countPerKind: nodeCount === 1 ? 18 : 36,
      ignoredFields: [...histories, ...workingMemory]
    })
    for (const { bytesPerObject, largestChanges, reachable } of results) {
      const countAt = (path: string) => new Set(reachable.filter((one) => one.path === path).map(({ name }) => name)).size
      const leaks = reachable.filter(({ path, round }) => round === 1 || countAt(path) > lastUsersMax)
      expect.soft(Object.fromEntries(leaks.map(({ name, path }) => [path, name]))).toEqual({})
      expect.soft(bytesPerObject, largestChanges.join("\n")).toBeLessThan(100)
    }
  }
)
