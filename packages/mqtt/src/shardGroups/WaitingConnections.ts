/**
 * The connections on this node whose shard group is between two activations. Each waits until the group is active here, or until the metadata name
 * another node. It is then relayed there, or handed back to the node that has its socket.
 */
import type { Activations } from "@effectmq/cluster/ShardGroups"
import type { BrokerGroups } from "@effectmq/messaging/cluster/BrokerNodes"
import type { CloseReason, Connection, ConnectionHandler } from "@effectmq/network/connections/Connection"
import { containFault } from "@effectmq/network/clients/containFault"
import { HeldInput } from "@effectmq/network/connections/HeldInput"
import { runInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { packetSizeAt } from "../codec/PacketParser.js"
import { ClientConnection } from "../connections/core/ClientConnection.js"
import type { ConnectionContext, RelayedLogin } from "../connections/core/ConnectionContext.js"
import { followPacketTrace } from "../connections/followPacketTrace.js"
import type { SessionGroup } from "./SessionGroup.js"
import { resume } from "../handover/moveConnection.js"
import { noteUnread } from "../connections/noteUnread.js"
import { passOn } from "../connections/passOn.js"

const lookMs = 10
/** The restore of a million sessions takes most of this time. */
const waitMsMax = 60_000

class Waiting extends HeldInput {
  readonly sinceMs = performance.now()
  readonly packetSizeAt = packetSizeAt
  /** Set while the connection is being recalled. If it ends first, its input must still reach the session. */
  onEnd: (() => void) | undefined

  constructor(
    connection: Connection,
    readonly login: RelayedLogin,
    readonly placed: (() => void) | undefined
  ) {
    super(connection)
  }

  override onClose(reason: CloseReason): void {
    super.onClose(reason)
    this.onEnd?.()
  }
}

/** The connections that wait for the same activation, oldest first. */
interface Line {
  readonly groupId: number
  readonly epoch: number
  readonly waiting: Set<Waiting>
}

export class WaitingConnections {
  private readonly linesByKey = new Map<string, Line>()
  private isLooking = false

  constructor(
    private readonly context: ConnectionContext,
    private readonly local: Activations<SessionGroup>,
    private readonly groups: BrokerGroups
  ) {}

  readonly follow = (connection: Connection, login: RelayedLogin, placed?: () => void): ConnectionHandler => {
    // Only a client that is still connecting holds a claim on its id.
    if (login.moved !== undefined) placed?.()
    const waiting = new Waiting(connection, login, login.moved === undefined ? placed : undefined)
    connection.established()
    this.add(waiting)
    return waiting
  }

  private add(waiting: Waiting): void {
    const [groupId, epoch] = [waiting.login.groupId ?? 0, waiting.login.moved?.epoch ?? 0]
    const line = this.linesByKey.get(`${groupId} ${epoch}`) ?? { groupId, epoch, waiting: new Set() }
    this.linesByKey.set(`${groupId} ${epoch}`, line)
    line.waiting.add(waiting)
    this.lookAfter(0)
  }

  private lookAfter(delayMs: number): void {
    if (this.isLooking) return
    this.isLooking = true
    this.context.after(delayMs, () => runInSteps("mqtt.waiting-connections", this.look()))
  }

  private *look(): Generator<void> {
    const lost = this.groups.lost()
    for (const [key, line] of this.linesByKey) {
      for (const waiting of line.waiting) {
        const step = this.nextStep(line, waiting, lost.includes(line.groupId))
        if (step === undefined) break
        line.waiting.delete(waiting)
        yield containFault(waiting.connection, step, (error) =>
          this.context.log("warn", "an MQTT connection could not follow its session", { error })
        )
      }
      if (line.waiting.size === 0) this.linesByKey.delete(key)
    }
    this.isLooking = false
    if (this.linesByKey.size > 0) this.lookAfter(lookMs)
  }

  /** Returns undefined if the connection has to wait. */
  private nextStep({ epoch, groupId }: Line, waiting: Waiting, isLost: boolean): (() => void) | undefined {
    const { follow, groups } = this
    const { relay, shuttingDown } = this.context
    const { connection, login, placed } = waiting
    const group = this.local.get(groupId)
    if (group !== undefined && group.epoch >= epoch && !group.isDeparting) return () => this.enter(waiting, group)
    const currentEpoch = groups.epochOf(groupId)
    const home = currentEpoch >= epoch && !isLost ? groups.ownerOf(groupId) : undefined
    // The epoch makes a node with older metadata wait, instead of sending the connection back.
    const word = { ...login, moved: login.moved && { ...login.moved, epoch: Math.max(epoch, currentEpoch) } }
    const wayBack = waiting.closeReason === undefined ? relay?.wayBack(connection) : undefined
    // A client that any group may serve has the group 0. It comes here only if this node has no group.
    const belongsElsewhere = home !== undefined || login.groupId === 0
    if (wayBack !== undefined && (shuttingDown || (belongsElsewhere && !waiting.isShuttingDown))) {
      return () => {
        waiting.onEnd = () => this.add(waiting)
        wayBack.recall(() => {
          waiting.onEnd = undefined
          wayBack.handBack(word, waiting.chunks, placed)
        })
      }
    }
    if (home !== undefined && relay !== undefined)
      return () => waiting.release(() => passOn({ relay, follow }, connection, home, word, placed))
    const isOver = login.moved === undefined || isLost || shuttingDown || performance.now() - waiting.sinceMs > waitMsMax
    return isOver ? () => this.enter(waiting, undefined) : undefined
  }

  /** Without a group, a connected client is disconnected, and a connecting one waits or is refused as usual. */
  private enter(waiting: Waiting, group: SessionGroup | undefined): void {
    const { context } = this
    const { connection, login } = waiting
    if (login.moved === undefined) {
      waiting.release(() => new ClientConnection(connection, context, login), false)
      return waiting.placed?.()
    }
    const client = resume(connection, context, login, group?.tenants.get(login.principal.tenant))
    if (client.state !== "connected") {
      noteUnread(context, client.clientId, waiting.chunks)
      // Reviews pass over a parked session, which must end if its user was deleted or banned during the move.
      const { tenant, user } = login.principal
      if (client.endedBy !== "shutdown")
        group?.review.changed(user === undefined ? { tenant, clientId: client.clientId } : { tenant, user })
    }
    client.parser.defer()
    waiting.release(() => client, false)
    followPacketTrace(client)
    if (group?.isServing === true) client.undefer()
  }
}
