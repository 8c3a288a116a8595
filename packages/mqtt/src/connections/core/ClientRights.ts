/**
 * What becomes of a client whose rights have changed.
 *
 * - Who may not stay is disconnected: 0x98 for a ban, 0x87 for a login that does not hold any more.
 * - MQTT cannot take back a subscription that SUBACK has granted. So a client that may read nothing of one of its subscriptions any more is
 *   disconnected too (0x87). As it comes back to its session the subscription rests: it gets nothing by it, and nothing of what waited
 *   for it, and has it again as soon as the rules allow it. An administrator's slip costs no device its subscriptions.
 * - What it may publish is judged with each message (`packets/Publish`).
 */
import type { Permissions } from "@effectmq/security/Authorizer"
import { matches } from "@effectmq/security/acl/core/FilterRelation"
import type { Subscription } from "@effectmq/messaging/subscribers/Subscriber"
import { ReasonCode } from "../../codec/ReasonCode.js"
import { fillInFilter } from "@effectmq/messaging/topics/core/TopicRewrite"
import { hasFailed } from "@effectmq/security/guards/PartGuard"
import type { Admission } from "./ConnectionContext.js"
import type { ConnectionMachine } from "./ConnectionMachine.js"
import { atQos } from "./learnRights.js"
import type { Session } from "../../sessions/core/Session.js"

/** Subscriptions that are judged at once: some tens of microseconds. */
const subscriptionsPerStep = 50

/** A member of a shared group, or the holder of an exclusive filter, would take messages away from the clients that may read them. */
const mayBePartial = (text: string): boolean => !/^\$(?:share|queue|exclusive)\//.test(text)

/** Whether the client may have this subscription. If it may read only a part of its topics, its messages are checked from now on. */
export const admitSubscription = (session: Session, permissions: Permissions, text: string, filter: string): boolean => {
  if (!mayBePartial(text) || permissions.subscribesInPart?.(filter) !== true) return permissions.subscribe(filter)
  session.outbound.checksEachMessage = true
  return true
}

/** An automatic subscription needs no rule that allows it, but yields to one that denies it. */
export const admitAutomatic = (session: Session, permissions: Permissions, text: string, filter: string): boolean =>
  permissions.forbids?.(filter) !== true || admitSubscription(session, permissions, text, filter)

const automaticTextsOf = ({ context }: ConnectionMachine, { clientId, user }: Session) =>
  context.options.automaticSubscriptions.map(({ filter }) => fillInFilter(filter, clientId, user))

export const mayReceive = (machine: ConnectionMachine, topic: string): boolean => {
  const { permissions } = machine.admission as Admission
  if (permissions.receives?.(topic) ?? permissions.subscribe(topic)) return true
  const { context, session } = machine
  if (session === undefined || context.options.automaticSubscriptions.length === 0) return false
  const isAutomatic = automaticTextsOf(machine, session).some((text) => {
    const filter = session.subscriptions.get(text ?? "")?.subscription.filter
    return filter !== undefined && matches(filter, topic)
  })
  return isAutomatic && permissions.forbids?.(topic) !== true
}

const mayHave = (machine: ConnectionMachine, session: Session, permissions: Permissions) => {
  const automatic = new Set(automaticTextsOf(machine, session))
  return (text: string, { filter, qos }: Subscription): boolean =>
    (automatic.has(text) ? admitAutomatic : admitSubscription)(session, atQos(permissions, qos), text, filter)
}

/** The client tries again later, and loses nothing meanwhile. */
export const endUnchecked = (machine: ConnectionMachine): void =>
  machine.end(ReasonCode.serverBusy, "the rights cannot be checked now")

/** The client is back and nothing has been sent to it yet. This ends the connection if its rights cannot be checked. */
export const judgeReturning = (machine: ConnectionMachine, session: Session): void => {
  const { permissions } = machine.admission as Admission
  const may = mayHave(machine, session, permissions)
  let isDenied = false
  for (const [text, { subscription }] of session.subscriptions) {
    if (may(text, subscription)) {
      session.wake(text)
    } else if (hasFailed(permissions)) {
      endUnchecked(machine)
      return
    } else {
      session.rest(text)
      isDenied = true
    }
  }
  if (!isDenied && !session.outbound.checksEachMessage) return
  if (permissions.learn === undefined) return session.outbound.withdraw((topic) => mayReceive(machine, topic))
  // An outside service was asked for the filters, and not for each topic.
  const allowed = [...session.subscriptions].flatMap(([, { isResting, subscription }]) =>
    isResting ? [] : [subscription.filter]
  )
  session.outbound.withdraw((topic) => allowed.some((filter) => matches(filter, topic)))
}

/** Rights have changed, perhaps those of this client. */
export function* reviewRights(machine: ConnectionMachine): Generator<void> {
  const { admission, clientId, connection, context, session } = machine
  if (admission === undefined || session === undefined) return
  const { permissions, principal } = admission
  const loss = context.login.lossOf({ principal, clientId, address: connection.remoteAddress })
  if (loss !== undefined) {
    const isBanned = loss.reason === "banned"
    const code = !isBanned ? ReasonCode.notAuthorized : machine.accepted ? ReasonCode.administrativeAction : ReasonCode.banned
    machine.end(code, isBanned ? "banned" : "the login is no longer valid")
    return
  }
  session.outbound.histories?.check()
  const may = mayHave(machine, session, permissions)
  let judged = 0
  for (const [text, { isResting, subscription }] of session.subscriptions) {
    if (++judged % subscriptionsPerStep === 0) yield
    // It is judged as it is welcomed, and may be gone by now.
    if (machine.state !== "connected") return
    // An answer that an outside service has yet to give applies at the next review.
    if (permissions.learn?.(() => may(text, subscription)) !== undefined) continue
    if (may(text, subscription)) {
      if (isResting) session.wake(text)
    } else if (!isResting) {
      if (hasFailed(permissions)) return endUnchecked(machine)
      machine.end(ReasonCode.notAuthorized, `the subscription to ${text} is no longer allowed`)
      return
    }
  }
}
