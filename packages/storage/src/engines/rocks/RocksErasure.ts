/**
 * Decides when the database is rebuilt, which erases deleted and replaced records from its files. A rebuild copies all rows, so only the
 * deletion of a tenant and the rotation of a key ask for one. A file keeps the request across a restart.
 */
import { existsSync, rmSync } from "node:fs"
import { writeFile } from "node:fs/promises"
import { type ShardId, shardIdToString, tenantOf } from "@effectmq/schemas/ShardId"
import * as NodeDisk from "../../disk/NodeDisk.js"
import { isMarker } from "../../shards/MoveMarker.js"
import { rebuildMarkOf } from "./RocksFolder.js"
import type { RocksLog } from "./RocksLog.js"

/** After a rebuild, the next one waits this many times as long as it took. */
const restFactor = 9
const retryMs = 5 * 60_000

export class RocksErasure {
  #isWanted: boolean
  #requestCount = 0
  #notBeforeMs = 0
  /** For a tenant with the name of a deleted one, the shards below this number may be those of its predecessor. */
  readonly #firstOwnNumbersByTenant = new Map<string, number>()
  /** The tenants that have lost some, but not all, of their shards since the start. */
  readonly #tenantsWithRemovals = new Set<string>()

  constructor(
    private readonly log: RocksLog,
    private readonly directory: string
  ) {
    this.#isWanted = existsSync(rebuildMarkOf(directory))
  }

  /** Removes a shard. If it is its tenant's last one, or may be a predecessor's, the request for a rebuild is durable before the removal. */
  async remove(id: ShardId): Promise<void> {
    const { log } = this
    const [tenant, shard] = [tenantOf(id), log.shardsByName.get(shardIdToString(id))]
    if (shard === undefined || isMarker(id)) return log.remove(id)
    if (log.isLastOfTenant(id)) {
      this.#firstOwnNumbersByTenant.delete(tenant)
      this.#tenantsWithRemovals.delete(tenant)
    } else if (shard.number >= (this.#firstOwnNumbersByTenant.get(tenant) ?? 0)) {
      this.#tenantsWithRemovals.add(tenant)
      return log.remove(id)
    }
    const { resume } = log.pause()
    await Promise.all([log.remove(id), this.request().finally(resume)])
  }

  /** See `ShardEngineService.erasePredecessor`. The predecessor's shards may be removed before this call or after it. */
  async erasePredecessor(tenant: string): Promise<void> {
    if (!this.log.hasShardsOf(tenant)) return
    this.#firstOwnNumbersByTenant.set(tenant, this.log.nextShardNumber)
    if (this.#tenantsWithRemovals.has(tenant)) await this.request()
  }

  async request(): Promise<void> {
    this.#requestCount++
    this.#isWanted = true
    await writeFile(rebuildMarkOf(this.directory), "")
    await NodeDisk.make.syncDirectory(this.directory)
  }

  async eraseIfDue(): Promise<void> {
    if (this.#isWanted && this.log.now() >= this.#notBeforeMs) await this.erase()
  }

  async erase(): Promise<void> {
    const { log } = this
    const [requestCount, beganMs] = [this.#requestCount, log.now()]
    const checkRoom = (neededBytes = 0) => {
      // The room is infinite if the reserve is turned off.
      if (log.reserve !== undefined && Math.min(log.reserve.roomBytes, log.reserve.freeBytes) <= neededBytes)
        throw new Error("the disk has no room for a copy of the database")
    }
    let restMsMin = retryMs
    // The periodic check must not queue a second copy behind that of a key rotation.
    this.#notBeforeMs = Number.POSITIVE_INFINITY
    try {
      await log.settled()
      checkRoom(log.shardsByName.values().reduce((sum, { bytes }) => sum + bytes, 0))
      await log.database.rebuild(checkRoom)
      restMsMin = 0
    } finally {
      this.#notBeforeMs = log.now() + Math.max(restMsMin, restFactor * (log.now() - beganMs))
    }
    // The copy may have records that were removed while it was written.
    if (this.#requestCount !== requestCount) return
    this.#isWanted = false
    // This call is synchronous, so that it cannot delete the file of a later request.
    rmSync(rebuildMarkOf(this.directory), { force: true })
  }
}
