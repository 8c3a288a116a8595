/**
 * The current problems of a rule, a connector or a mirror, each with its remedy.
 */
import type { AdvisedProblem } from "@effectmq/schemas/admin/problemAdvice"
import { count } from "./text.js"
import { Problem } from "./ui.js"

const shownPerRemedyMax = 5

/** One cause, such as a lost source, is a problem of every topic. So problems with the same remedy are shown together. */
export const Problems = ({ of }: { readonly of: ReadonlyArray<AdvisedProblem> }) =>
  of.length === 0 ? null : (
    <section class="card facts problems" aria-label="Problems">
      <h2>Problems</h2>
      {[...new Set(of.map(({ remedy }) => remedy))].map((remedy) => {
        const alike = of.filter((one) => one.remedy === remedy)
        const shown = alike.slice(0, remedy === undefined ? 100 : shownPerRemedyMax)
        return (
          <div key={remedy}>
            {shown.map(({ problem }) => (
              <Problem key={problem} of={problem} />
            ))}
            {alike.length > shown.length ? <p class="quiet">and {count(alike.length - shown.length, "more problem")}</p> : null}
            {remedy === undefined ? null : (
              <p>
                <strong>Remedy:</strong> {remedy}
              </p>
            )}
          </div>
        )
      })}
    </section>
  )
