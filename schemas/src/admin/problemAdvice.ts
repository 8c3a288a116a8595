/**
 * The remedies for the problems of connectors and mirrors. A problem is a text, which may come from another system or a client library.
 */
import type { MirrorView } from "./Mirrors.js"

/** The first match decides. */
const remedies: ReadonlyArray<readonly [RegExp, string]> = [
  [
    /cannot be decided/,
    "If you know that the source was neither restored nor truncated, resume the topic. Otherwise delete the topic here to copy it anew, or fail over, which ends the mirror for all its topics."
  ],
  [/is now the cluster/, "The address leads to another cluster. Correct it, or fail over to keep the copied records."],
  [/\$\{(env|file):/, "Provide this secret on every node, in the file or the variable that the reference names."],
  [
    /ENOTFOUND|EAI_AGAIN/,
    "Correct the host name, or make it resolvable from every node. A Kafka cluster must also advertise names that resolve."
  ],
  [/ECONNREFUSED/, "Start the other system, or correct its host and port."],
  [
    /CERT_|self.signed|certificate has expired|unable to (verify|get)|certificate's altnames/i,
    "Check the host name and the expiry of the certificate. For a private authority, give a mirror --ca-file, or set NODE_EXTRA_CA_CERTS on every node."
  ],
  [/wrong version number|needs TLS/, "Use the port and the scheme that match the other system's TLS setting."],
  [
    /ETIMEDOUT|E(HOST|NET)UNREACH|no answer|not answered|does not answer|timed out/,
    "Check that every node can reach the other system through its firewalls, and that it is not overloaded."
  ],
  [
    /ECONNRESET|EPIPE|closed the connection|connection was closed/,
    "The other system has closed the connection. Its log tells why. Check the port, TLS and the login."
  ],
  [
    /(answered|status) 401|refused the login|authentication.?failed|bad user ?name|the source offers|no access token/i,
    "Correct the user name, the password or token, and the login mechanism."
  ],
  [/user .* may not /, "Give that user the right with an ACL rule here, or choose another user."],
  [/ENOSPC|EACCES|EROFS/, "Make the folder writable for the broker on every node, and check its free space."],
  [
    /(answered|status) 403|authorization.?failed|not authorized|permission denied|access.(refused|denied)|refused the subscription/i,
    "Give the login the missing right in the other system."
  ],
  [/does not show it|no longer shows it/, "Check the topic's name, and that the mirror's login may read it at the source."],
  [
    /(answered|status) 404|does not exist|no (queue|exchange)|unknown.?topic|NoSuch/i,
    "Create the missing table, topic, queue or bucket, or correct its name or the URL."
  ],
  [/(answered|status) 429|SlowDown/, "The other system limits the rate. Raise its quota, or send larger batches."],
  [
    /(answered|status) 5\d\d|no leader|is a standby/,
    "The other system is failing or switching over. Look at its log. The request is retried."
  ],
  [
    /(answered|status) 4\d\d|refuse[sd] it/,
    "The target rejects these messages. Compare a dead letter with the format that it expects."
  ],
  [
    /retention (removed|was faster)|before they were copied/,
    "Those records are gone. Raise the retention of the topic that is read above the longest lag."
  ],
  [/read-only until the mirror/, "Promote that mirror, or write to a topic that it does not copy."],
  [/wait for their owners/, "Bring the offline nodes of this cluster back. effectmq doctor names them."]
]

/** It is undefined for a problem without a known remedy. Many of those texts name their own. */
export const remedyFor = (problem: string): string | undefined => {
  const beginning = problem.slice(0, 1000)
  return remedies.find(([pattern]) => pattern.test(beginning))?.[1]
}

export interface AdvisedProblem {
  readonly problem: string
  readonly remedy: string | undefined
}

export const advised = (problem: string): AdvisedProblem => ({ problem, remedy: remedyFor(problem) })

const ofStoppedTopic =
  "The topic no longer follows its source. Delete it here to copy it anew. To keep its records, fail over, which ends the mirror for all its topics."

/** The problems and warnings of a mirror and of its topics. */
export const problemsOfMirror = ({ problems, topics, warnings }: MirrorView): ReadonlyArray<AdvisedProblem> => [
  ...[...new Set([...problems, ...warnings])].map(advised),
  ...topics.flatMap(({ name, problem, state }) =>
    problem === undefined
      ? []
      : [
          {
            problem: `topic ${name}: ${problem}`,
            remedy: remedyFor(problem) ?? (state === "stopped" ? ofStoppedTopic : undefined)
          }
        ]
  )
]
