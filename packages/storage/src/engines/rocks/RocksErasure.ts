/**
 * Decides when the database is rebuilt, which erases deleted and replaced records from its files. A rebuild copies all rows, so only the
 * removal of a tenant's last shard and the rotation of a key ask for one. A file keeps the request across a restart.
 */
import { existsSync, rmSync } from "node:fs"
import { writeFile } from "node:fs/promises"
import type { ShardId } from "@effectmq/schemas/ShardId"
import * as NodeDisk from "../../disk/NodeDisk.js"
import { rebuildMarkOf } from "./RocksFolder.js"
import type { RocksLog } from "./RocksLog.js"

/** After a rebuild, the next one waits this many times as long as it took. */
const restFactor = 9
const retryMs = 5 * 60_000

export class RocksErasure {
  #isWanted: boolean
  #requestCount = 0
  #notBeforeMs = 0

  constructor(
    private readonly log: RocksLog,
    private readonly directory: string
  ) {
    this.#isWanted = existsSync(rebuildMarkOf(directory))
  }

  /** Removes a shard. If it is its tenant's last one, the request for a rebuild is durable before the removal. */
  async remove(id: ShardId): Promise<void> {
    if (!this.log.isLastOfTenant(id)) return this.log.remove(id)
    const { resume } = this.log.pause()
    await Promise.all([this.log.remove(id), this.request().finally(resume)])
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
