/**
 * Chooses the shard group that keeps a client's will, and moves the wills when the candidates change.
 */
import type { Time } from "@effectmq/runtime/clock/Time"
import { makeSlicesOf } from "../../scheduling/makeSlices.js"
import { keeperAmong, type Peer } from "../BrokerNodes.js"
import { type KnownGroup, willKeepersAmong } from "../KnownGroup.js"
import { oneAfterAnother } from "../oneAfterAnother.js"
import { noGroup, type PeerWills } from "./PeerWills.js"

export class WillPlacement {
  private keepers: ReadonlyArray<Pick<Peer, "nodeId">> = []
  private readonly slices: ReturnType<typeof makeSlicesOf>

  constructor(
    time: Time,
    private readonly tenants: () => Iterable<Record<"wills" | "lastEvents", Pick<PeerWills, "rebalance">>>
  ) {
    this.slices = makeSlicesOf("messaging.peer-groups", time)
  }

  follow(known: ReadonlyArray<KnownGroup>): void {
    const keepers = willKeepersAmong(known)
    if (JSON.stringify(keepers) === JSON.stringify(this.keepers)) return
    this.keepers = keepers
    for (const { lastEvents, wills } of this.tenants()) {
      const steps = oneAfterAnother([wills.rebalance(), lastEvents.rebalance()])
      this.slices.run({ step: () => this.keepers === keepers && steps.next().done !== true })
    }
  }

  /** Returns a group's id, `everyGroup` or `noGroup`. */
  keeperOf(tenant: string, clientId: string): number {
    return this.keepers.length === 0 ? noGroup : keeperAmong(this.keepers, `${tenant}\0${clientId}`).nodeId
  }
}
