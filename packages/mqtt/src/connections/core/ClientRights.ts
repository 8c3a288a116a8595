/**
 * What becomes of a client whose rights have changed.
 *
 * - Who may not stay is disconnected: 0x98 for a ban, 0x87 for a login that does not hold any more.
 * - MQTT cannot take back a subscription that SUBACK has granted. So a client that may not have one of its subscriptions any more is
 *   disconnected too (0x87). As it comes back to its session the subscription rests: it gets nothing by it, and nothing of what waited
 *   for it, and has it again as soon as the rules allow it. An administrator's slip costs no device its subscriptions.
 * - What it may publish is judged with each message (`packets/Publish`).
 */
import type { Permissions } from "@effectmq/security/Authorizer"
import { matches } from "@effectmq/security/acl/core/FilterRelation"
import type { Subscription } from "@effectmq/messaging/subscribers/Subscriber"
import { ReasonCode } from "../../codec/ReasonCode.js"
import { fillInFilter } from "@effectmq/messaging/topics/core/TopicRewrite"
import type { Admission } from "./ConnectionContext.js"
import type { ConnectionMachine } from "./ConnectionMachine.js"
import { atQos } from "./learnRights.js"
import type { Session } from "../../sessions/core/Session.js"

/** Subscriptions that are judged at once: some tens of microseconds. */
const subscriptionsPerStep = 50

/** Those that the broker gives to every client are nobody's to deny. */
const mayHave = (machine: ConnectionMachine, session: Session, permissions: Permissions) => {
  const { automaticSubscriptions } = machine.context.options
  const given = new Set(automaticSubscriptions.map(({ filter }) => fillInFilter(filter, session.clientId, session.user)))
  return (text: string, { filter, qos }: Subscription): boolean => given.has(text) || atQos(permissions, qos).subscribe(filter)
}

/** The client is back and nothing has been sent to it yet. */
export const judgeReturning = (machine: ConnectionMachine, session: Session): void => {
  const { permissions } = machine.admission as Admission
  const may = mayHave(machine, session, permissions)
  let isDenied = false
  for (const [text, { subscription }] of session.subscriptions) {
    if (may(text, subscription)) {
      session.wake(text)
    } else {
      session.rest(text)
      isDenied = true
    }
  }
  if (!isDenied) return
  if (permissions.learn === undefined) return session.outbound.withdraw((topic) => permissions.subscribe(topic))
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
      machine.end(ReasonCode.notAuthorized, `the subscription to ${text} is no longer allowed`)
      return
    }
  }
}
