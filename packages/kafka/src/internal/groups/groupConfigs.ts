/**
 * The settings of a group whose partitions the broker assigns.
 */
import type { BrokerService } from "../../Broker.js"
import type { Client } from "../../Session.js"
import type { ModernType } from "./core/GroupState.js"

export const memberTimes = ({ options }: BrokerService, _client: Client, _groupId: string, _type: ModernType) => {
  const { heartbeatIntervalMs = 5000, memberTimeoutMs = 45_000 } = options.current.groups
  return {
    heartbeatIntervalMs: Math.min(heartbeatIntervalMs, Math.floor(memberTimeoutMs / 3)),
    sessionTimeoutMs: memberTimeoutMs
  }
}
