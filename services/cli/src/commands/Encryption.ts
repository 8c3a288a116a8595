/**
 * `effectmq encryption`: the progress of encryption at rest, and the rotation of keys.
 */
import { hasReached, type NodeEncryption } from "@effectmq/schemas/admin/Encryption"
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import { type AdminTarget, call, nodeOptions } from "../adminClient/AdminClient.js"
import { failed } from "../CliFailure.js"
import * as Flags from "../options/Flags.js"
import { type Cell, done, json, line, table } from "../output/Output.js"

const wait = Flags.flag("wait", "wait until all data on all nodes uses the newest key")

const look = (target: AdminTarget) =>
  Effect.gen(function* () {
    const nodes = yield* call(target, "GET /encryption")
    const all = (yield* call(target, "GET /cluster")).nodes.map(({ nodeId }) => nodeId)
    return { nodes, silent: all.filter((id) => !nodes.some(({ nodeId }) => nodeId === id)) }
  })

type Seen = Effect.Success<ReturnType<typeof look>>

const rowsOf = ({ keys, nodeId }: NodeEncryption): ReadonlyArray<ReadonlyArray<Cell>> => {
  if (keys === undefined) return [[nodeId, undefined, undefined, undefined, "not encrypted"]]
  return keys.stores.map(({ doneBytes, generation, isRunning, name, note, problem = keys.problem, totalBytes }) => {
    const running = `rewriting: ${Math.floor((100 * doneBytes) / Math.max(1, totalBytes))}% of ${Math.ceil(totalBytes / 2 ** 20)} MiB`
    const resting = generation < keys.wantedGeneration ? "waiting" : note === undefined ? "done" : `done; ${note}`
    const state = problem !== undefined ? `trying again: ${problem}` : isRunning ? running : resting
    return [nodeId, keys.masterKey, name, `${generation} of ${keys.wantedGeneration}`, state]
  })
}

const textOf = ({ nodes, silent }: Seen): string =>
  table(
    ["node", "master key", "store", "generation", "state"],
    [...nodes.flatMap(rowsOf), ...silent.map((nodeId) => [nodeId, undefined, undefined, undefined, "does not answer"])]
  )

const show = (options: AdminTarget & { readonly json: boolean; readonly wait: boolean }, generationMin: number) =>
  Effect.gen(function* () {
    for (let shown = "", polls = 0; ; polls++) {
      const seen = yield* look(options)
      const generation = Math.max(generationMin, ...seen.nodes.map(({ keys }) => keys?.wantedGeneration ?? 0))
      const isDone = seen.silent.length === 0 && seen.nodes.every((node) => hasReached(node, generation))
      if (isDone || !options.wait) return yield* options.json ? json({ isDone, ...seen }) : line(textOf(seen))
      const plain = seen.nodes.find(({ keys }) => keys === undefined)
      if (plain !== undefined) return yield* Effect.fail(failed(`node ${plain.nodeId} does not encrypt: it has no master key`))
      if (!options.json && polls % 10 === 1 && textOf(seen) !== shown) {
        shown = textOf(seen)
        yield* line(`${shown}\n`)
      }
      yield* Effect.sleep(300)
    }
  })

const status = Command.make("status", { wait, ...nodeOptions }, (options) => show(options, 1)).pipe(
  Command.withDescription("show each node's encryption progress")
)

const rotate = Command.make("rotate", { wait, ...nodeOptions }, (options) =>
  Effect.gen(function* () {
    const begun = yield* call(options, "POST /encryption/rotate")
    if (options.wait) return yield* show(options, begun.generation)
    yield* done(
      options.json,
      `All nodes are rotating to key generation ${begun.generation}: see effectmq encryption status.`,
      begun
    )
  })
).pipe(Command.withDescription("generate new keys under the current master key, and re-encrypt all data"))

export const encryption = Command.make("encryption").pipe(
  Command.withDescription("monitor encryption at rest, and rotate its keys"),
  Command.withSubcommands([status, rotate])
)
