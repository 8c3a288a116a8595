/**
 * `effectmq audit`: searches the audit topic, and verifies its chains here, not in the broker.
 */
import { type AuditChainName, type AuditRecord, auditChains, auditPageFields } from "@effectmq/schemas/admin/Audit"
import { chainProblem } from "@effectmq/schemas/admin/AuditChain"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import { type AdminTarget, call, callAs, nodeOptions } from "../adminClient/AdminClient.js"
import { failed, usage } from "../CliFailure.js"
import * as Flags from "../options/Flags.js"
import { date, json, line, list } from "../output/Output.js"
import { quantityOption, time } from "../options/UnitOptions.js"

const search = Command.make(
  "search",
  {
    since: Flag.optional(quantityOption("since", time, "only records from this time on")),
    until: Flag.optional(quantityOption("until", time, "only records up to this time")),
    chain: Flags.optionalChoice("chain", auditChains, "only this chain"),
    kind: Flags.optionalText("kind", "only this kind, such as login-failed"),
    ofTenant: Flags.optionalText("tenant", "only this tenant"),
    contains: Flags.optionalText(
      "contains",
      "only records with this text in the user, client, address, action, target or detail"
    ),
    limit: Flags.integer("limit", "number of most recent records").pipe(Flag.withDefault(100)),
    ...nodeOptions
  },
  (options) =>
    Effect.gen(function* () {
      if (options.limit < 1) return yield* Effect.fail(usage("--limit must be at least 1"))
      const [kind, tenant, contains] = [options.kind, options.ofTenant, options.contains].map(Option.getOrUndefined)
      const wanted = {
        kind,
        tenant,
        contains,
        sinceMs: Option.getOrUndefined(options.since),
        untilMs: Option.getOrUndefined(options.until),
        limit: 10_000
      }
      let found: ReadonlyArray<AuditRecord> = []
      for (const chain of Option.isSome(options.chain) ? [options.chain.value] : auditChains) {
        for (let offset = 0, end = Number.POSITIVE_INFINITY; offset < end;) {
          const page = yield* call(options, "GET /audit/:chain", { params: { chain }, query: { ...wanted, offset } })
          found = [...found, ...page.records].sort((left, right) => left.atMs - right.atMs).slice(-options.limit)
          offset = page.nextOffset
          end = Math.min(end, page.endOffset)
        }
      }
      yield* list(options.json, found, ["time", "node", "kind", "tenant", "by", "from", "what"], (record) => [
        date(record.atMs),
        record.nodeId,
        record.count === undefined ? record.kind : `${record.kind} (${record.count} more)`,
        record.tenant || undefined,
        record.by,
        [record.address, record.clientId].filter(Boolean).join(" ") || undefined,
        [record.action, record.target, record.detail].filter(Boolean).join(" ") || undefined
      ])
    })
).pipe(Command.withDescription("find logins, denials and changes"))

/** With all fields, also those of a later release: they are part of the hash. */
const StoredPage = Schema.Struct({
  records: Schema.Array(Schema.Record(Schema.String, Schema.Unknown)),
  ...auditPageFields
})

/** `heads`: what earlier runs have printed, as `chain:offset:hash`. Those that are found are removed. */
const verifyChain = (target: AdminTarget, chain: AuditChainName, heads: Set<string>) =>
  Effect.gen(function* () {
    const broken = (problem: string) => Effect.fail(failed(`the chain ${chain} is broken: ${problem}`))
    let [startOffset, offset] = [0, 0]
    let hash: string | undefined = ""
    for (let end = Number.POSITIVE_INFINITY; offset < end;) {
      const page = yield* callAs(target, "GET /audit/:chain", { params: { chain }, query: { offset, limit: 10_000 } }, StoredPage)
      end = Math.min(end, page.endOffset)
      if (page.startOffset > offset) [startOffset, offset, hash] = [page.startOffset, page.startOffset, undefined]
      for (const record of page.records) {
        const problem = chainProblem(record, offset, hash)
        if (problem !== undefined) return yield* broken(problem)
        hash = String(record["hash"])
        heads.delete(`${chain}:${offset++}:${hash}`)
      }
      if (offset !== page.nextOffset) return yield* broken(`record ${offset} is missing`)
    }
    return { chain, startOffset, records: offset - startOffset, head: hash ? `${chain}:${offset - 1}:${hash}` : undefined }
  })

const verify = Command.make(
  "verify",
  {
    expect: Flags.repeatedText("expect", "a head that an earlier run printed, which must still be in its chain"),
    ...nodeOptions
  },
  (options) =>
    Effect.gen(function* () {
      const wrong = options.expect.find((head) => !/^(changes|access):\d+:[0-9a-f]{64}$/.test(head))
      if (wrong !== undefined) return yield* Effect.fail(usage(`--expect ${wrong}: expected chain:offset:hash`))
      const heads = new Set(options.expect)
      const results = yield* Effect.forEach(auditChains, (chain) => verifyChain(options, chain, heads))
      for (const head of heads) {
        const [name, offset] = head.split(":")
        const isOld = results.some(({ chain, startOffset }) => chain === name && Number(offset) < startOffset)
        return yield* Effect.fail(
          failed(
            `${head} is not in its chain: ${isOld ? "it is older than the retained records" : "records were removed or rewritten"}`
          )
        )
      }
      if (options.json) return yield* json(results)
      for (const { chain, head, records, startOffset } of results) {
        yield* line(
          `${chain}: ${records} records from offset ${startOffset} on are intact${head === undefined ? "" : `\n  head ${head}`}`
        )
      }
    })
).pipe(Command.withDescription("verify the hash chains, and print their heads for safekeeping"))

export const audit = Command.make("audit").pipe(
  Command.withDescription("search and verify the audit log"),
  Command.withSubcommands([search, verify])
)
