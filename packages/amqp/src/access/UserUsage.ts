/**
 * The connections and channels that each user has on this node, in all virtual hosts, against the user's limits. In a cluster, the same limits
 * also apply to what the user has in one virtual host on all nodes.
 */
import type { AmqpLimits } from "@effectmq/schemas/metadata/AmqpLimits"
import { AmqpError } from "../codec/ReplyCode.js"
import type { ClientCounts } from "./ClientCounts.js"

/** One connection's part of its user's limits. */
export interface ConnectionUsage {
  /** @throws AmqpError 530 where the user may have no further channel */
  addChannel(): void
  removeChannel(): void
  /** Also gives back its channels. */
  close(): void
}

export class UserUsage {
  private readonly usedByUser = new Map<string, { connections: number; channels: number }>()

  constructor(private readonly limitsOf: (user: string) => AmqpLimits | undefined) {}

  /** Why the user may have no further connection; undefined if it may. */
  refusalOf(user: string, inCluster = 0): string | undefined {
    const max = this.limitsOf(user)?.connectionsMax
    const isReached = max !== undefined && Math.max(inCluster, this.usedByUser.get(user)?.connections ?? 0) >= max
    return isReached ? `user connection limit (${max}) is reached` : undefined
  }

  addConnection(user: string, cluster?: ClientCounts): ConnectionUsage {
    const used = this.usedByUser.get(user) ?? { connections: 0, channels: 0 }
    this.usedByUser.set(user, used)
    used.connections++
    let channels = 0
    let isOpen = true
    const countChannels = (change: number): void => {
      if (!isOpen) return
      channels += change
      used.channels += change
      cluster?.change(user, 0, change)
    }
    return {
      addChannel: () => {
        const max = this.limitsOf(user)?.channelsMax
        if (max !== undefined && Math.max(used.channels, cluster?.channelsOf(user) ?? 0) >= max) {
          const why = `number of channels opened for user '${user}' has reached the maximum allowed user limit of (${max})`
          throw new AmqpError("notAllowed", why, "channel.open")
        }
        countChannels(1)
      },
      removeChannel: () => countChannels(-1),
      close: () => {
        countChannels(-channels)
        if (isOpen && --used.connections === 0) this.usedByUser.delete(user)
        isOpen = false
      }
    }
  }
}
