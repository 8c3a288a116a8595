/**
 * Takes the invisible times of gRPC consumers along in a planned move, so that a message stays with its consumer and its receipt stays valid.
 */
import type { Departure, Handover } from "@effectmq/cluster/ShardGroups"
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { CarriedLeases } from "@effectmq/schemas/rpc/Handover"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"

const recordName = "rocketmq-leases"
const jobName = "rocketmq.lease-handover"
/** A record must fit into one batch. A partition's leases beyond this size end with the move. */
const recordBytesMax = 12 * 1024 * 1024

interface Coordinator {
  leave(): Iterable<CarriedLeases>
  continueLeases(carried: CarriedLeases): void
}

export class LeaseHandover {
  private readonly receivedByTenant = new Map<string, Array<CarriedLeases>>()
  private departure: Departure | undefined

  static make(handover: Handover | undefined): Effect.Effect<LeaseHandover> {
    const made = new LeaseHandover()
    handover?.onDeparture((departure) => Effect.sync(() => void (made.departure = departure)))
    const receive = (record: Buffer) => {
      const carried = parseChecked(CarriedLeases, record)
      const received = made.receivedByTenant.get(carried.tenant) ?? []
      made.receivedByTenant.set(carried.tenant, received)
      received.push(carried)
    }
    return Effect.as(visitInSteps(jobName, handover?.take(recordName) ?? [], receive), made)
  }

  /** Gives a tenant's new coordinator the leases of the previous owner. */
  restore(tenant: string, coordinator: Coordinator): Effect.Effect<void> {
    const received = this.receivedByTenant.get(tenant) ?? []
    this.receivedByTenant.delete(tenant)
    return visitInSteps(jobName, received, (carried) => coordinator.continueLeases(carried))
  }

  /** Does nothing unless the shard group is moving as planned. The leases of tenants that were never opened are passed on unchanged. */
  save(coordinators: ReadonlyArray<Coordinator>): Effect.Effect<void> {
    const { departure, receivedByTenant } = this
    if (departure?.nextEpoch === undefined) return Effect.void
    function* all() {
      for (const coordinator of coordinators) yield* coordinator.leave()
      for (const received of receivedByTenant.values()) yield* received
    }
    return visitInSteps(jobName, all(), (carried) => {
      const record = Buffer.from(JSON.stringify(carried))
      if (record.length <= recordBytesMax) departure.save(recordName, record)
    })
  }
}
