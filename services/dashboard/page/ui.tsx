/**
 * What all pages are made of: names, tables, forms, searches and pages of long lists.
 */
import type { ComponentChildren, ComponentProps } from "preact"
import { useEffect, useState } from "preact/hooks"
import { useAction } from "./action.js"
import { useFilter } from "./address.js"
import { focusNextForm } from "./focus.js"
import type { Live } from "./live.js"
import { useMayChange } from "./rights.js"
import { ago, date, lineOf, number, payloadText, short, visible } from "./text.js"

/** A name is wrapped inside a word only if that word would not fit into a column. */
const longWord = /[^\s-]{29}/

export const Name = ({ text }: { readonly text: string | null | undefined }) =>
  text === null || text === undefined || text === "" ? (
    <span class="quiet">none</span>
  ) : (
    <bdi
      class={longWord.test(short(text)) ? "long" : undefined}
      title={text.length > 100 ? visible(text.slice(0, 1000)) : undefined}
    >
      {short(text)}
    </bdi>
  )

/** When something was, as people say it; the exact time is told too. */
export const Ago = ({ ms }: { readonly ms: number | null | undefined }) =>
  ms === null || ms === undefined || ms === 0 ? (
    <span class="quiet">–</span>
  ) : (
    <time dateTime={new Date(ms).toISOString()} title={date(ms)}>
      {ago(ms)}
    </time>
  )

/** Begins the page of one thing: the way back to all of them, and its name. */
export const ItemHead = ({
  place,
  all,
  name,
  children
}: {
  readonly place: string
  readonly all: string
  readonly name: string
  readonly children?: ComponentChildren
}) => (
  <div class="item-head">
    <a href={`#/${place}`}>← {all}</a>
    <h2>
      <Name text={name} />
    </h2>
    {children === undefined ? null : <div class="acts">{children}</div>}
  </div>
)

/** What few need is opened by who wants it. */
export const More = ({ label, children }: { readonly label: string; readonly children: ComponentChildren }) =>
  useMayChange() ? (
    <details class="more">
      <summary>{label}</summary>
      {children}
    </details>
  ) : null

/** Opens the form that changes the object of a row. */
export const ChangeButton = ({ onClick }: { readonly onClick: () => void }) =>
  useMayChange() ? (
    <button
      type="button"
      class="small"
      onClick={({ currentTarget }) => {
        focusNextForm(currentTarget)
        onClick()
      }}
    >
      Change
    </button>
  ) : null

/** A name that leads to the page of what it names. */
export const NameLink = ({ place, name }: { readonly place: string; readonly name: string }) => (
  <a href={`#/${place}/${encodeURIComponent(name)}`}>
    <Name text={name} />
  </a>
)

export const PayloadLine = ({ of }: { readonly of: string | Uint8Array | null }) => <TextLine text={payloadText(of)} />

/** One line of it, and the whole on request. */
export const TextLine = ({ text }: { readonly text: string }) => {
  const line = lineOf(text)
  return line === text ? (
    <code>{text}</code>
  ) : (
    <details class="payload">
      <summary>
        <code>{line}</code>
      </summary>
      <pre>{text}</pre>
    </details>
  )
}

export interface Column<A> {
  readonly head: string
  readonly cell: (item: A) => ComponentChildren
  readonly right?: boolean
  readonly wide?: boolean
  /** The heading is for those who hear the page. */
  readonly unseen?: boolean
}

/** The last column, with the buttons of a row. */
export const actionsColumn = <A,>(cell: Column<A>["cell"]): Column<A> => ({ head: "Actions", unseen: true, cell })

const classOf = ({ right, unseen, wide }: Column<never>) => (unseen ? "last" : right ? "right" : wide ? "wide" : "")

interface TableProps<A> {
  readonly items: ReadonlyArray<A> | undefined
  readonly columns: ReadonlyArray<Column<A>>
  /** What is said where there is nothing. */
  readonly none: string
  /** Tells rows apart, so that a button stays with its row when the list changes. */
  readonly id: (item: A) => string | number
  readonly label: string
}

export const Table = <A,>({ items, columns, none, id, label }: TableProps<A>) => {
  if (items === undefined) return <p class="quiet loading">Loading…</p>
  if (items.length === 0) return <p class="quiet">{none}</p>
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: what scrolls must be reached by the keyboard
    <section class="scroll" aria-label={label} tabIndex={0}>
      <table>
        <thead>
          <tr>
            {columns.map((column) => (
              <th scope="col" key={column.head} class={classOf(column)}>
                <span class={column.unseen ? "unseen" : ""}>{column.head}</span>
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {items.map((item) => (
            <tr key={id(item)}>
              {columns.map((column) => (
                <td key={column.head} class={classOf(column)} data-head={column.unseen ? "" : column.head}>
                  {column.cell(item)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  )
}

export const Problem = ({ of }: { readonly of: Pick<Live<unknown>, "error"> | string | undefined }) => {
  const text = typeof of === "string" ? of : of?.error
  return text === undefined ? null : (
    <p class="problem" role="alert">
      {visible(text.length > 1000 ? `${text.slice(0, 700)}…${text.slice(-200)}` : text)}
    </p>
  )
}

/** Something that the user should know, and that is no failure. */
export const Notice = ({ children }: { readonly children: ComponentChildren }) => (
  <p class="card notice" role="note">
    {children}
  </p>
)

/** Says that a list has been cut, if it is as long as its limit. */
export const CutAt = ({ limit, of }: { readonly limit: number; readonly of: ReadonlyArray<unknown> | undefined }) =>
  (of?.length ?? 0) < limit ? null : <p class="quiet">Showing the first {number(limit)}. There may be more.</p>

/** A state in words, which stands out unless all is well. */
export const State = ({ text, is }: { readonly text: string; readonly is: "well" | "notable" | "unwell" }) =>
  is === "well" ? text : <strong class={`state ${is}`}>{text}</strong>

/** Reads a field of a form by its name. */
export type Fields = (name: string) => string

/** A form whose fields are read by name when it is sent. It is emptied afterwards, unless `send` fails or answers false. */
export const Form = ({
  label,
  send,
  after,
  children
}: {
  readonly label: string
  readonly send: (fields: Fields) => Promise<unknown>
  /** Stands behind the button. */
  readonly after?: ComponentChildren
  readonly children: ComponentChildren
}) => {
  const { button, problem, run } = useAction()
  if (!useMayChange()) return null
  return (
    <form
      class="row"
      onKeyDown={(event) => {
        // A key that is held down must not send the form again and again.
        if (event.key === "Enter" && event.repeat && !(event.target instanceof HTMLTextAreaElement)) event.preventDefault()
      }}
      onSubmit={(event) => {
        event.preventDefault()
        const form = event.currentTarget
        const data = new FormData(form)
        void run(async () => {
          if ((await send((name) => String(data.get(name) ?? ""))) !== false) form.reset()
        })
      }}
    >
      {children}
      <button type="submit" {...button}>
        {label}
      </button>
      {after}
      <Problem of={problem} />
    </form>
  )
}

export const Field = ({ label, children }: { readonly label: string; readonly children: ComponentChildren }) => (
  // biome-ignore lint/a11y/noLabelWithoutControl: its control is among the children
  <label>
    {label}
    {children}
  </label>
)

export const InputField = ({ label, ...input }: { readonly label: string } & ComponentProps<"input">) => (
  <Field label={label}>
    <input {...input} />
  </Field>
)

export const TextField = ({ label, ...area }: { readonly label: string } & ComponentProps<"textarea">) => (
  <Field label={label}>
    <textarea {...area} />
  </Field>
)

export const ChoiceField = (field: {
  readonly label: string
  readonly name: string
  readonly choices: ReadonlyArray<string>
  readonly chosen?: string | undefined
}) => (
  <Field label={field.label}>
    <select name={field.name}>
      {field.choices.map((choice) => (
        <option key={choice} {...(choice === field.chosen && { defaultSelected: true })}>
          {choice}
        </option>
      ))}
    </select>
  </Field>
)

/** The value after it has stood still for a moment: a search asks once, not with every letter. */
export const useSettled = (value: string): string => {
  const [settled, setSettled] = useState(value)
  useEffect(() => {
    const timer = setTimeout(() => setSettled(value), 250)
    return () => clearTimeout(timer)
  }, [value])
  return settled
}

export interface Search {
  readonly text: string
  readonly set: (text: string) => void
  /** What to ask the API for. */
  readonly query: { readonly contains: string; readonly after: string | undefined; readonly limit: number }
  readonly pageNumber: number
  readonly next: (last: string) => void
  readonly back: () => void
}

export const pageSize = 50

/** The position in a long list: the search text, and the names after which its pages begin. A second list on a page needs its own `filterName`. */
export const useSearch = (filterName = "contains", first = ""): Search => {
  const [text, setText] = useFilter(filterName, first)
  const contains = useSettled(text)
  const [turned, setTurned] = useState<{ readonly contains: string; readonly starts: ReadonlyArray<string> }>()
  const starts = turned?.contains === contains ? turned.starts : []
  return {
    text,
    set: setText,
    query: { contains, after: starts.at(-1), limit: pageSize + 1 },
    pageNumber: starts.length + 1,
    next: (last) => setTurned({ contains, starts: [...starts, last] }),
    back: () => setTurned({ contains, starts: starts.slice(0, -1) })
  }
}

export const SearchField = ({ label, search }: { readonly label: string; readonly search: Search }) => (
  <InputField label={label} type="search" value={search.text} onInput={(event) => search.set(event.currentTarget.value)} />
)

/** The first of a list that was asked for with one more than a page has. */
export const pageOf = <A,>(items: ReadonlyArray<A> | undefined): ReadonlyArray<A> | undefined => items?.slice(0, pageSize)

/** Leads through the pages; nothing where there is only one. */
export const Pages = <A,>({
  search,
  items,
  nameOf
}: {
  readonly search: Search
  readonly items: ReadonlyArray<A> | undefined
  readonly nameOf: (item: A) => string
}) => {
  const last = items?.[pageSize - 1]
  const hasMore = items !== undefined && items.length > pageSize && last !== undefined
  if (search.pageNumber === 1 && !hasMore) return null
  return (
    <nav class="row pages" aria-label="Pages">
      <button type="button" disabled={search.pageNumber === 1} onClick={search.back}>
        Previous
      </button>
      <span role="status">Page {search.pageNumber}</span>
      <button type="button" disabled={!hasMore} onClick={() => last !== undefined && search.next(nameOf(last))}>
        Next
      </button>
    </nav>
  )
}

/** One page of a long list, with its search field. `id` gives the name that the list is sorted by. The children stand beside the field. */
export const SearchTable = <A,>({
  search,
  searchLabel = "Name contains",
  list,
  children,
  ...table
}: Omit<TableProps<A>, "items"> & {
  readonly search: Search
  readonly searchLabel?: string
  readonly list: Live<ReadonlyArray<A>>
  readonly children?: ComponentChildren
}) => (
  <>
    <div class="row">
      <SearchField label={searchLabel} search={search} />
      {children}
    </div>
    <Problem of={list} />
    <Table {...table} items={pageOf(list.data)} />
    <Pages search={search} items={list.data} nameOf={(item) => String(table.id(item))} />
  </>
)
