/**
 * Schedules the copy of a remote topic's partitions, with one loop of fetches for each leader.
 *
 * Invariants
 * - A partition that fails or has no leader waits alone. `run` fails only if all partitions do.
 * - After a failure, a partition's position is looked up and checked again, because the remote log may have a new history.
 * - A partition takes part in one request at a time, also while its leader changes.
 */
import { addressKey } from "@effectmq/kafka/client/Connections"
import type { Leader } from "@effectmq/kafka/client/RemoteTopic"
import { Outage, outageOf } from "../../Connector.js"
import { type Job, pauseMs } from "../../jobs/Job.js"
import type { CopyPosition } from "../../positions/core/copyPositions.js"
import type { Connection } from "./kafkaLink.js"
import { type Leaders, leadersMsMax, noLeader } from "./PartitionLeaders.js"

/** By partition, its new position or why it has none. */
export type CopyResults = ReadonlyMap<number, CopyPosition | Outage>

export interface CopySteps {
  resume(leader: Leader, partitions: ReadonlyArray<number>): Promise<CopyResults>
  /** Copies the records of one fetch. */
  copy(leader: Leader, positions: ReadonlyMap<number, CopyPosition>): Promise<CopyResults>
  /** Whether the partitions are still the right ones for this shard group. */
  isCurrent(leaders: Leaders): boolean
}

interface Failure {
  readonly outage: Outage
  readonly count: number
  readonly sinceMs: number
  readonly retryAtMs: number
}

interface Partition {
  readonly index: number
  leader: Leader | undefined
  leaderKey: string | undefined
  position: CopyPosition | undefined
  /** It lasts until a fetch succeeds. */
  failure: Failure | undefined
  isBusy: boolean
}

/** While a partition fails, the leaders are asked for this often. */
const repairMs = 500

export class LeaderFetchers {
  private readonly partitions: ReadonlyArray<Partition>
  private readonly fetchedLeaderKeys = new Set<string>()
  private readonly tasks = new Set<Promise<void>>()
  private isStopping = false
  private wakeup = Promise.withResolvers<void>()

  constructor(
    private readonly job: Pick<Job, "noteProblem" | "tally">,
    private readonly connection: Connection,
    indexes: ReadonlyArray<number>,
    private readonly steps: CopySteps
  ) {
    const unknown = { leader: undefined, leaderKey: undefined, position: undefined, failure: undefined, isBusy: false }
    this.partitions = indexes.map((index) => ({ index, ...unknown }))
  }

  /** Returns when the connection is closed or the partitions are no longer current, and no request is left. */
  async run(): Promise<void> {
    const { connection, job, partitions } = this
    try {
      while (!connection.isClosed) {
        const leaders = await connection.leaders.get()
        if (!this.steps.isCurrent(leaders)) break
        for (const partition of partitions) this.assign(partition, leaders[partition.index])
        const failures = partitions.flatMap(({ failure }) => failure ?? [])
        if (failures.length > 0 && failures.length === partitions.length && this.tasks.size === 0) throw failures[0].outage
        this.report(failures)
        this.startTasks()
        await this.pause(failures.length > 0 ? repairMs : leadersMsMax)
        if (!connection.isClosed && partitions.some(({ failure }) => failure !== undefined)) await connection.leaders.doubt()
      }
    } finally {
      this.isStopping = true
      job.tally.problems.delete(this)
    }
    await Promise.all(this.tasks)
  }

  /** Makes `run` look at the partitions and the connection at once. */
  wake(): void {
    this.wakeup.resolve()
  }

  private async pause(ms: number): Promise<void> {
    const timer = setTimeout(() => this.wake(), ms).unref()
    await this.wakeup.promise
    clearTimeout(timer)
    this.wakeup = Promise.withResolvers()
  }

  private assign(partition: Partition, leader: Leader | undefined): void {
    const leaderKey = leader && addressKey(leader)
    if (leaderKey !== partition.leaderKey && partition.failure !== undefined)
      partition.failure = { ...partition.failure, retryAtMs: 0 }
    partition.leader = leader
    partition.leaderKey = leaderKey
    if (leader === undefined && this.isDue(partition))
      this.fail(partition, noLeader(this.connection.remoteTopic, partition.index))
  }

  private report(failures: ReadonlyArray<Failure>): void {
    const { problems } = this.job.tally
    if (failures.length === 0) return void problems.delete(this)
    const { outage, sinceMs } = failures.reduce((oldest, failure) => (failure.sinceMs < oldest.sinceMs ? failure : oldest))
    if (problems.get(this)?.message !== (outage.detail ?? outage.message)) this.job.noteProblem(this, outage, sinceMs)
  }

  private isDue({ failure, isBusy }: Partition): boolean {
    return !isBusy && (failure === undefined || performance.now() >= failure.retryAtMs)
  }

  private startTasks(): void {
    for (const [leaderKey, led] of Map.groupBy(this.partitions, ({ leaderKey }) => leaderKey)) {
      const { leader } = led[0]
      if (leader === undefined || leaderKey === undefined) continue
      const unplaced = led.filter((partition) => partition.position === undefined && this.isDue(partition))
      if (unplaced.length > 0) this.track(this.resume(leader, unplaced))
      const hasPositions = led.some(({ isBusy, position }) => position !== undefined && !isBusy)
      if (hasPositions && !this.fetchedLeaderKeys.has(leaderKey)) this.track(this.follow(leader, leaderKey))
    }
  }

  private track(task: Promise<void>): void {
    this.tasks.add(task)
    void task.then(() => {
      this.tasks.delete(task)
      this.wake()
    })
  }

  private resume(leader: Leader, partitions: ReadonlyArray<Partition>): Promise<void> {
    const indexes = partitions.map(({ index }) => index)
    return this.apply(partitions, this.steps.resume(leader, indexes))
  }

  /** The first partition of a request gets the most records, so the partitions take turns at the front. */
  private async follow(leader: Leader, leaderKey: string): Promise<void> {
    this.fetchedLeaderKeys.add(leaderKey)
    for (let turn = 0; !this.isStopping && !this.connection.isClosed; turn++) {
      const ready = this.partitions.filter((one) => one.leaderKey === leaderKey && one.position !== undefined && !one.isBusy)
      if (ready.length === 0) break
      ready.push(...ready.splice(0, turn % ready.length))
      const positions = new Map(ready.flatMap(({ index, position }) => (position === undefined ? [] : [[index, position]])))
      await this.apply(ready, this.steps.copy(leader, positions))
      for (const partition of ready) {
        if (partition.position !== undefined) partition.failure = undefined
        if (partition.position === undefined || partition.leaderKey !== leaderKey) this.wake()
      }
    }
    this.fetchedLeaderKeys.delete(leaderKey)
  }

  /** A partition without a result keeps its position. */
  private async apply(partitions: ReadonlyArray<Partition>, step: Promise<CopyResults>): Promise<void> {
    for (const partition of partitions) partition.isBusy = true
    const results = await step.catch(outageOf)
    for (const partition of partitions) {
      const result = results instanceof Outage ? results : results.get(partition.index)
      partition.isBusy = false
      if (result instanceof Outage) this.fail(partition, result)
      else partition.position = result ?? partition.position
    }
  }

  private fail(partition: Partition, outage: Outage): void {
    const nowMs = performance.now()
    const { count = 0, sinceMs = nowMs } = partition.failure ?? {}
    partition.failure = { outage, count: count + 1, sinceMs, retryAtMs: nowMs + pauseMs(count) }
    partition.position = undefined
  }
}
