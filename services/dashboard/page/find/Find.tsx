/**
 * Whatever has a part of a name in its own: clients, topics, queues, groups.
 */
import { useLive } from "../live.js"
import { NameLink, Problem } from "../ui.js"
import { type Finder, finders } from "./finders.js"

const shownMax = 10

const Found = ({ finder, text }: { readonly finder: Finder; readonly text: string }) => {
  const answer = useLive<unknown>(finder.path, { ...finder.query, contains: text, limit: shownMax + 1 })
  const names = answer.data === undefined ? undefined : [...new Set(finder.namesOf(answer.data))]
  const needed = useLive<unknown>(finder.needs, { limit: 1 })
  if (needed.isMissing) return null
  return (
    <section class={`card panel${names?.length === 0 ? " empty" : ""}`} aria-label={finder.title}>
      <h2>{finder.title}</h2>
      <Problem of={answer} />
      {names === undefined ? (
        answer.error === undefined ? (
          <p class="quiet">Loading…</p>
        ) : null
      ) : names.length === 0 ? (
        <p class="quiet">None</p>
      ) : (
        <ul>
          {names.slice(0, shownMax).map((name) => (
            <li key={name}>
              <NameLink place={finder.place} name={name} />
            </li>
          ))}
        </ul>
      )}
      {names !== undefined && names.length > shownMax ? <p class="panel-more quiet">More results: refine your search.</p> : null}
    </section>
  )
}

export const Find = ({ item }: { readonly item: string }) =>
  item === "" ? (
    <p class="quiet">Type part of a name in the search field and press Enter.</p>
  ) : (
    <div class="panels">
      {finders.map((finder) => (
        <Found key={finder.title} finder={finder} text={item} />
      ))}
    </div>
  )
