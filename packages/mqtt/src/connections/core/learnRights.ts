/**
 * Finds out the rights that a packet needs, if an outside service decides them. Each function returns a promise if the packet must wait.
 */
import { type Permissions, whenKnown } from "@effectmq/security/Authorizer"
import type { SubscribePacket } from "../../codec/Packets.js"
import type { Admission } from "./ConnectionContext.js"
import type { ConnectionMachine } from "./ConnectionMachine.js"
import { parseReplay, replayPrefix } from "../../sessions/core/HistorySubscriptions.js"

export const atQos = (permissions: Permissions, qos: number): Permissions => permissions.atQos?.(qos) ?? permissions

export const learnToSubscribe = (machine: ConnectionMachine, { entries }: SubscribePacket): Promise<boolean> | undefined => {
  const { clientId, context, options } = machine
  const { permissions, principal } = machine.admission as Admission
  return whenKnown(permissions, () => {
    for (const { filter, qos } of entries) {
      const replay = filter.startsWith(replayPrefix) ? parseReplay(filter) : undefined
      const target = context.rules.subscribe(replay?.filter ?? filter, clientId, principal.user, options)
      if (typeof target === "number") continue
      const asked = replay === undefined ? atQos(permissions, Math.min(qos, options.maximumQos)) : permissions
      asked.subscribe(target.filter)
    }
  })
}

/** A session that resumed without these answers would lose the messages that have waited for it. */
export const learnToConnect = (machine: ConnectionMachine, { permissions, principal, tenant }: Admission) =>
  whenKnown(permissions, () => {
    const { cleanStart, will } = machine.connect ?? {}
    const { clientId, context } = machine
    if (will !== undefined) context.rules.publish(will.topic, clientId, principal.user, atQos(permissions, will.qos), will.retain)
    const session = cleanStart === true ? undefined : tenant.registry.get(clientId)
    for (const [, { subscription }] of session?.subscriptions ?? [])
      atQos(permissions, subscription.qos).subscribe(subscription.filter)
  })
