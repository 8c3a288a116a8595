/**
 * Applies a change of the ACL rules. If the change would take access from present clients, it lists them and asks first.
 */
import type { ShutOut, ShutOutClient, TryRuleBody } from "@effectmq/schemas/admin/Acl"
import { call } from "../api.js"
import { askIfNeeded, type Question } from "../ask.js"
import { Name, Table } from "../ui.js"

const Lost = ({ shutOut }: { readonly shutOut: ShutOut }) => (
  <Table<ShutOutClient>
    label="Affected clients"
    items={shutOut.clients}
    id={(each) => each.clientId}
    none=""
    columns={[
      { head: "Client id", cell: (each) => <Name text={each.clientId} /> },
      {
        head: "Loses",
        cell: (each) => (
          <>
            {each.subscriptions.map((filter) => (
              <div key={filter}>
                subscription <Name text={filter} />
              </div>
            ))}
            {each.subscriptionCount > each.subscriptions.length ? (
              <div>and {each.subscriptionCount - each.subscriptions.length} more</div>
            ) : null}
            {each.publishes === null ? null : (
              <div>
                publishing to <Name text={each.publishes} />
              </div>
            )}
          </>
        )
      }
    ]}
  />
)

interface RulesChange extends Question {
  /** A rule that has the effect of the change. */
  readonly tried: TryRuleBody | undefined
  /** Asks even if no client is affected. */
  readonly alwaysAsks?: boolean
}

export const changeRules = async ({ alwaysAsks = false, question, tried, ...change }: RulesChange): Promise<boolean> => {
  const shutOut = tried && (await call<ShutOut>(["acl", "try", "rule"], { method: "POST", body: tried }))
  if (shutOut === undefined || shutOut.clients.length === 0)
    return askIfNeeded({ ...change, question: alwaysAsks ? question : undefined })
  const { length } = shutOut.clients
  const clients = length === 1 ? "1 client or session" : `${length}${shutOut.more ? " or more" : ""} clients or sessions`
  return askIfNeeded({ ...change, question: `${clients} would lose access. ${question}`, details: <Lost shutOut={shutOut} /> })
}
