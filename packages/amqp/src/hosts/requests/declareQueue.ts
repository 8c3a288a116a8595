/**
 * Declares a queue. A durable queue is stored before it is opened.
 */
import { guarded } from "../../codec/guarded.js"
import { queueLocked } from "../../queue/queueLocked.js"
import type { QueueDefinition } from "../../topology/Definition.js"
import { checkExclusive, checkSameQueue } from "../../topology/Equivalence.js"
import { type HostedQueue, isKept } from "../../topology/Topology.js"
import { type Done, storedOf } from "../HostPorts.js"
import type { RequestParts } from "./RequestParts.js"
import { unlessEnding } from "./unlessEnding.js"

export const declareQueue = (
  parts: RequestParts,
  definition: QueueDefinition,
  owner: object | undefined,
  connection: object,
  done: Done<HostedQueue>
): void => {
  const { deletions, host, opening, ports, removals } = parts
  const { name } = definition
  const again = () => host.declareQueue(definition, owner, connection, done)
  removals.endIfAbandoned(name)
  if (deletions.defers("queue", name, done, again)) return
  if (opening.defers(name, () => guarded(done, again))) return
  const known = host.topology.queuesByName.get(name)
  if (known !== undefined) {
    if (known.owner === undefined || known.owner === connection) known.queue.touch(known.definition.autoDelete)
    return unlessEnding(parts, known, done, again, () => {
      const isForeign = known.owner !== undefined && known.owner !== connection
      if (isForeign || (known.owner === undefined) !== (owner === undefined)) throw queueLocked(host.name, name)
      checkSameQueue(host.name, known.definition, definition)
      done(undefined, known)
    })
  }
  ports.settingsOf(definition, undefined)
  if (owner !== undefined) checkExclusive(definition)
  ports.checkQueue(definition)
  host.topology.checkRoom("queue", definition.arguments, definition.durable && owner === undefined)
  if (!definition.durable || owner !== undefined) return parts.openQueue(definition, owner, done)
  // A transient queue may take the name during the write. The repeated declaration is then refused.
  const opened: Done<HostedQueue> = (error, hosted) => (hosted && !isKept(hosted) ? guarded(done, again) : done(error, hosted))
  ports.keep([{ change: "put", definition: { kind: "queue", queue: definition } }], (error) => {
    const stored = storedOf(ports, { kind: "queue", queue: definition })
    if (error !== undefined) done(error)
    else if (stored?.kind !== "queue" || deletions.isPending("queue", name)) guarded(done, again)
    else parts.openQueue(stored.queue, undefined, opened)
  })
}
