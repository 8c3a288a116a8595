/**
 * One question of an operator with its answer in a few rows, and the way to all of it.
 */
import type { ComponentChildren } from "preact"
import { Problem } from "../ui.js"

export interface Row {
  readonly id: string
  readonly what: ComponentChildren
  readonly detail?: ComponentChildren
  readonly value?: ComponentChildren
}

export const Panel = ({
  title,
  rows,
  none,
  problem,
  more
}: {
  readonly title: string
  readonly rows: ReadonlyArray<Row> | undefined
  /** Where there are no rows. */
  readonly none: string
  /** Why the rows are missing or incomplete. */
  readonly problem?: string | undefined
  readonly more?: ComponentChildren
}) => (
  <section class="card panel" aria-label={title}>
    <h2>{title}</h2>
    <Problem of={problem} />
    {rows === undefined ? (
      <p class="quiet loading">Loading…</p>
    ) : rows.length === 0 ? (
      problem === undefined && <p class="quiet">{none}</p>
    ) : (
      <ul>
        {rows.map(({ detail, id, value, what }) => (
          <li key={id}>
            <span class="what">
              {what}
              {detail === undefined ? null : <span class="quiet">{detail}</span>}
            </span>
            {value === undefined ? null : <strong>{value}</strong>}
          </li>
        ))}
      </ul>
    )}
    {more === undefined ? null : <p class="panel-more">{more}</p>}
  </section>
)
