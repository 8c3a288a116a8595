/**
 * What a rule would change for MQTT sessions before it holds.
 */
import { clientsShownMax, subscriptionsShownMax } from "@effectmq/admin/access/AclTrial"
import type { RuleTrial } from "@effectmq/admin/Protocol"
import { lookThrough } from "@effectmq/admin/http/NamePages"
import type { ShutOut, ShutOutClient } from "@effectmq/schemas/admin/Acl"
import {
  type AclSubject,
  allowsPart,
  deliveredFilter,
  judgePublish,
  judgeSubscribe,
  publishedTopic
} from "@effectmq/security/acl/core/AclRules"
import * as Effect from "effect/Effect"
import type { SessionFacts } from "./Sessions.js"

/** Sessions looked at in one turn. */
const turnMax = 200

const subjectOf = ({ address, client, clientId, user }: SessionFacts): AclSubject => ({
  user,
  clientId,
  address: client === undefined ? undefined : address
})

/** Which clients that are there, or have a session, would lose a subscription or the topic that they publish to. */
export const shutOutSessions = (
  sessions: Iterable<SessionFacts>,
  { after, before, isAllowed, isSuperuser, rolesOf }: RuleTrial
): Effect.Effect<ShutOut> =>
  Effect.gen(function* () {
    const clients: Array<ShutOutClient> = []
    let more = false
    yield* lookThrough(sessions, turnMax, (session) => {
      const { client, clientId, subscriptions, user = null } = session
      const subject = { ...subjectOf(session), roles: rolesOf?.(session) }
      const [had, has] = [before.of(subject), after.of(subject)]
      if (user !== null && isSuperuser(user)) return true
      const lost: Array<string> = []
      for (const [text, { subscription }] of subscriptions) {
        const filter = deliveredFilter(subscription.filter ?? text)
        const [hadDefault, hasDefault] = [isAllowed && !before.closes(filter), isAllowed && !after.closes(filter)]
        const loses = judgeSubscribe(had, filter, hadDefault).allowed
          ? !judgeSubscribe(has, filter, hasDefault).allowed
          : allowsPart(had, filter, hadDefault) && !allowsPart(has, filter, hasDefault)
        if (loses) lost.push(text)
      }
      const { lastRetain = false, lastTopic = "" } = client ?? {}
      const topic = publishedTopic(lastTopic)
      const publishesNoMore =
        topic !== "" &&
        judgePublish(had, topic, lastRetain, isAllowed && !before.closes(topic)).allowed &&
        !judgePublish(has, topic, lastRetain, isAllowed && !after.closes(topic)).allowed
      if (lost.length === 0 && !publishesNoMore) return true
      if (clients.length === clientsShownMax) {
        more = true
        return false
      }
      clients.push({
        clientId,
        user,
        connected: client !== undefined,
        subscriptions: lost.slice(0, subscriptionsShownMax),
        subscriptionCount: lost.length,
        publishes: publishesNoMore ? lastTopic : null
      })
      return true
    })
    return { clients, more }
  })
