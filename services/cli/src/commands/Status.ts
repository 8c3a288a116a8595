/**
 * `effectmq status`: what the node is and does.
 */
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import { call, nodeOptions } from "../adminClient/AdminClient.js"
import { date, record } from "../output/Output.js"

const authenticationText = {
  open: "none: only clients on this machine may connect",
  users: "user name and password",
  anonymous: "none needed (auth.allowAnonymous)"
} as const

const mebibyte = 1024 * 1024

export const status = Command.make("status", nodeOptions, (options) =>
  Effect.gen(function* () {
    const answer = yield* call(options, "GET /status")
    const hasOwnLogins = answer.authentication !== "open" && answer.replacedParts?.includes("Authenticator") === true
    yield* record(options.json, answer, [
      ["node", `${answer.nodeName} (number ${answer.nodeId}), version ${answer.version}`],
      ["phase", answer.phase],
      ["fault", answer.fault],
      ["started", `${date(answer.startedAtMs)}, up ${answer.uptimeSeconds} s, ready after ${answer.startMs} ms`],
      ["data", answer.dataDir],
      ["authentication", hasOwnLogins ? "by a replaced authenticator" : authenticationText[answer.authentication]],
      ["replaced parts", answer.replacedParts?.join(", ")],
      ["memory", `${Math.round(answer.residentMemoryBytes / mebibyte)} MiB`],
      ...answer.listeners.map((listener) => [listener.name, `${listener.host}:${listener.port}`] as const)
    ])
  })
).pipe(Command.withDescription("show the node's status"))
