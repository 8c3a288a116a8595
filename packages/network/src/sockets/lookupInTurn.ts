/**
 * Resolves a host name within the limit of long calls. A lookup occupies a thread of Node's pool until the name server answers.
 */
import dns from "node:dns"
import type { LookupFunction } from "node:net"
import { inThreadPool } from "@effectmq/runtime/scheduler/ThreadPool"

type Answer = Parameters<Parameters<LookupFunction>[2]>

/** Equal lookups share one call. While a name server is silent, the dials that time out and are repeated would otherwise queue without end. */
const pendingByKey = new Map<string, Promise<Answer>>()

export const lookupInTurn: LookupFunction = (name, options, done) => {
  const key = JSON.stringify([name, options])
  const lookup = () => new Promise<Answer>((resolve) => dns.lookup(name, options, (...answer) => resolve(answer)))
  const pending = pendingByKey.get(key) ?? inThreadPool("lookup", lookup).finally(() => pendingByKey.delete(key))
  pendingByKey.set(key, pending)
  pending.then(
    (answer) => done(...answer),
    (error) => done(error, [])
  )
}
