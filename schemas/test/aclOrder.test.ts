/**
 * Applies random ACLs over each other, and checks the decisions after every request, because a run can stop at any of them.
 */
import * as Effect from "effect/Effect"
import * as Random from "effect/Random"
import { expect, it } from "vitest"
import { adminPortOverHttp } from "../src/apply/AdminPort.js"
import { applyDocument } from "../src/apply/Plan.js"

interface Rule {
  readonly id?: string
  readonly effect: string
  readonly filter: string
}

const tenant = { name: "t", createdAtMs: 0 }
const topics = ["a/1", "a/2", "b/1", "b/2"]
const filters = ["+/+", "a/+", "b/+", "+/1", "+/2", ...topics] as const

const decisions = (rules: ReadonlyArray<Rule>, byDefault: string) =>
  topics.map((topic) => rules.find(({ filter }) => new RegExp(filter.replaceAll("+", ".")).test(topic))?.effect ?? byDefault)

const randomAcl = Effect.gen(function* () {
  const rules = []
  for (const id of [...(yield* Random.shuffle("pqrstu"))].slice(yield* Random.choice([0, 1, 2, 4, 6]))) {
    const content = {
      effect: yield* Random.choice(["allow", "deny"]),
      action: "all",
      who: {},
      filter: yield* Random.choice(filters)
    }
    rules.push({ id, ...content })
  }
  return { rules, byDefault: yield* Random.choice(["allow", "deny"]) }
})

it.each([true, false])("decides each request as before or as after the run, with prune: %s", async (prune) => {
  const trial = Effect.gen(function* () {
    const [before, after] = [yield* randomAcl, yield* randomAcl]
    const gap = yield* Random.choice([1, 10])
    const rulesById = new Map(before.rules.map((rule, at) => [rule.id, { ...rule, tenant: "t", position: at * gap }]))
    let { byDefault } = before
    const sorted = () => [...rulesById.values()].sort((a, b) => a.position - b.position || (a.id < b.id ? -1 : 1))
    const view = () => ({ default: byDefault, defaultFrom: "acl", rules: sorted() })
    const history: Array<ReadonlyArray<string>> = []
    const answer = (method: string, path: string, body: string) => {
      const id = decodeURIComponent(/\/acl\/rules\/([^?]+)/.exec(path)?.[1] ?? "")
      if (method === "GET") return path.includes("/acl") ? view() : []
      if (method === "DELETE") rulesById.delete(id)
      else if (id === "") byDefault = JSON.parse(body).effect
      else rulesById.set(id, { ...JSON.parse(body), id, tenant: "t" })
      history.push(decisions(sorted(), byDefault))
      return id === "" ? view() : rulesById.get(id)
    }
    const overHttp = adminPortOverHttp(({ body = "", method, path }) =>
      Effect.sync(() => {
        const answered = path.includes("/tenants") ? [tenant] : answer(method, path, body)
        return { status: 200, text: JSON.stringify(answered) ?? "" }
      })
    )
    const acl = []
    for (const { id, ...rule } of after.rules) acl.push((yield* Random.nextBoolean) ? { id, ...rule } : rule)
    const file = { tenants: { t: { acl, aclDefault: after.byDefault } } }
    yield* applyDocument(overHttp, file, { prune, askConsent: () => Effect.void })

    const [old, wanted] = [decisions(before.rules, before.byDefault), decisions(after.rules, after.byDefault)]
    // Without pruning, the rules that the file does not have take part in the result.
    const final = decisions(sorted(), byDefault)
    if (prune) expect(final).toEqual(wanted)
    const strays = history.flatMap((step) => topics.filter((_, at) => ![old, wanted, final].some((one) => one[at] === step[at])))
    expect(strays, JSON.stringify({ before, acl })).toEqual([])
    expect([...rulesById.keys()].filter((id) => id.includes("earlier form"))).toEqual([])
    expect((yield* applyDocument(overHttp, file, { prune })).steps).toEqual([])
  })
  await Effect.runPromise(Random.withSeed(Effect.replicateEffect(trial, 300, { discard: true }), 1))
})
