/**
 * What was changed, as a sentence.
 */
import type { ChangeSummary } from "@effectmq/schemas/admin/Changes"
import { short } from "../text.js"

const verbs: Readonly<Record<string, string>> = {
  put: "saved",
  create: "created",
  configure: "changed",
  set: "changed",
  unset: "unset",
  delete: "deleted",
  purge: "purged",
  register: "updated",
  bind: "bound",
  unbind: "unbound",
  pause: "paused",
  resume: "resumed",
  clear: "cleared",
  kick: "disconnected",
  end: "disconnected",
  reset: "reset",
  cancel: "cancelled",
  import: "imported",
  open: "opened",
  export: "exported",
  add: "added",
  remove: "removed"
}

/** Where the first words of a change do not say it well. */
const nouns: Readonly<Record<string, string>> = {
  acl: "ACL rule",
  rule: "SQL rule",
  ban: "ban of",
  config: "setting",
  session: "client",
  connection: "client",
  delayed: "delayed message",
  retained: "retained message of",
  group: "consumer group",
  "rocketmq-group": "RocketMQ group",
  "amqp-limits": "limits of",
  "amqp-user-limits": "limits of",
  "amqp-labels": "labels of",
  "amqp-permission": "permissions of",
  sealed: "sealed destination",
  "access-key": "access key",
  "api-key": "API key",
  "cluster-node": "node",
  "amqp-definitions": "RabbitMQ definitions:"
}

const sentences: Readonly<Record<string, string>> = {
  "sign-in": "signed in",
  "auth-try": "tried the login of",
  "device-secrets": "generated device secrets:",
  "password-policy": "changed the password policy of",
  backup: "downloaded a backup of",
  "cluster-compatibility": "raised the compatibility level to",
  "cluster-leader": "transferred leadership:",
  "user-put-password": "set the password of",
  "user-compare": "tried a wrong password of",
  "user-import": "imported users:",
  "acl-import": "imported ACL rules:",
  "device-secret-revoke": "revoked the previous secret of",
  "session-message-cancel": "cancelled a waiting message of",
  "client-trace": "traced the client",
  "cluster-drain": "began to drain node",
  "cluster-drain-cancel": "cancelled the drain of node",
  "cluster-balance": "balanced the cluster:",
  "cluster-replicate": "set the number of replicas to",
  "encryption-rotate": "rotated the encryption keys to",
  "config-reload": "reloaded the configuration of",
  "records-delete": "deleted records of",
  "amqp-queue-get": "fetched messages from the queue",
  "amqp-users-export": "exported users with their password hashes:",
  "amqp-shovel-restart": "restarted the shovel",
  "amqp-queue-send-back": "sent back dead letters from",
  "connector-resend": "sent again the dead letters of the connector",
  "cluster-export": "exported the",
  "mirror-promote": "promoted the mirror",
  "mirror-resume": "resumed a topic of the mirror",
  "mirror-failover": "failed over to the mirror",
  "acl-default": "ACL default set to"
}

export const changeWords = ({ change, count, detail, target }: Omit<ChangeSummary, "atMs" | "by" | "tenant">): string => {
  if (change === "role-grant" || change === "role-revoke") {
    return `role ${short(target)} ${change === "role-grant" ? "granted" : "revoked"} ${short(detail ?? "")}`
  }
  const at = change.lastIndexOf("-")
  const [noun, verb] = [change.slice(0, at), change.slice(at + 1)]
  const known = sentences[change]
  // A rule has no name that says something.
  const named = change === "acl-put" && detail !== undefined ? short(detail) : short(target)
  const now =
    detail === undefined || change === "acl-put" ? "" : change === "config-set" ? ` to ${short(detail)}` : ` (${short(detail)})`
  const words =
    known !== undefined
      ? `${known} ${named}${now}`
      : `${nouns[noun] ?? noun.replace(/^amqp-/, "").replace(/-/g, " ")} ${named} ${verbs[verb] ?? verb}${now}`
  return count === 1 ? words : `${words}, ${count} times`
}
