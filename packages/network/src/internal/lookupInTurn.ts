/**
 * Resolves a host name within the limit of long calls. A lookup occupies a thread of Node's pool until the name server answers.
 */
import dns from "node:dns"
import type { LookupFunction } from "node:net"
import { inThreadPool } from "@effectmq/runtime/scheduler/ThreadPool"

export const lookupInTurn: LookupFunction = (name, options, done) => {
  const lookup = () =>
    new Promise<Parameters<typeof done>>((resolve) => dns.lookup(name, options, (...answer) => resolve(answer)))
  inThreadPool("lookup", lookup).then(
    (answer) => done(...answer),
    (error) => done(error, [])
  )
}
