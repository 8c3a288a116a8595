/**
 * A topic permission of RabbitMQ, which is a regular expression for routing keys, as topic filters.
 *
 * Invariant: the filters match no topic that the expression refuses, save that `+` also matches an empty word. An alternative that
 * filters cannot express is narrowed or left out.
 */
export interface TopicFilters {
  readonly filters: ReadonlyArray<string>
  /** false: the expression allows more. */
  readonly isExact: boolean
}

/** A rule for `#` would hold for exchanges and queues too. */
export const allTopics = "+/#"

const expansionsMax = 256
const unreadable: TopicFilters = { filters: [], isExact: false }

/** A group without groups in it, perhaps optional, and not repeated. */
const innerGroup = /\((?:\?:)?([^()?]*)\)(\??)(?![*+?]|\{[\d,])/

/** The alternatives with all groups multiplied out; undefined where that cannot be done, or gives too many. */
const alternativesOf = (expression: string): ReadonlyArray<string> | undefined => {
  // Here `(`, `)` and `|` may stand for themselves.
  if (/\\[()|Q\]]|\[[^\]]*[()|]|\[\^?\]|\[:/.test(expression)) return undefined
  const expanded = [expression]
  const alternatives: Array<string> = []
  for (const one of expanded) {
    if (expanded.length > expansionsMax) return undefined
    const group = innerGroup.exec(one)
    if (group === null) {
      if (/[()]/.test(one)) return undefined
      alternatives.push(...one.split("|"))
      continue
    }
    const [whole, inside = "", optional] = group
    for (const choice of `${inside}${optional === "" ? "" : "|"}`.split("|")) {
      expanded.push(one.slice(0, group.index) + choice + one.slice(group.index + whole.length))
    }
  }
  return alternatives
}

const dot = /\\\.|\[\.\]/
const dotOrAny = /\\\.|\[\.\]|\.(?!\])/

const levelOf = (word: string): string | undefined => {
  if (/^\[\^\.\][+*]$/.test(word)) return "+"
  const literal = word.replace(/\\([-_:@ ])/g, "$1")
  return /^([\p{L}\p{N}_:@=~ -]|\{client_id\})*$/u.test(literal) ? literal.replaceAll("{client_id}", "%c") : undefined
}

const filterOf = (alternative: string, isRead: boolean): TopicFilters => {
  if (alternative === "^$") return { filters: [], isExact: true }
  if (/^\^?(\.[*+]\$?|\.)?$/.test(alternative)) return { filters: [allTopics], isExact: true }
  const [, start, middle = "", end] = /^(\^?)(.*?)((?<!\\)\.[*+]\$?|\$)?$/s.exec(alternative.replaceAll("[^\\.]", "[^.]")) ?? []
  const levels = middle.split(dotOrAny).map(levelOf)
  if (middle === "" || levels.includes(undefined)) return unreadable
  const isExact = start === "^" && middle.split(dot).length === levels.length
  const filter = levels.join("/")
  if (end === "$") return { filters: [filter], isExact }
  // RabbitMQ tries a binding's key as text: `^a\.` lets `a.#` pass, which gets `a` too.
  if (levels.at(-1) === "") return { filters: [filter + (isRead ? "#" : "+/#")], isExact }
  // The last word may go on, as `^a` finds `ab`.
  return { filters: [filter + (end?.startsWith(".+") === true ? "/+/#" : "/#")], isExact: false }
}

/** `{username}` and `{vhost}` are put in already. The empty expression allows nothing, as in RabbitMQ. */
export const topicFilters = (expression: string, right: "write" | "read"): TopicFilters => {
  const parts = alternativesOf(expression || "^$")?.map((one) => filterOf(one, right === "read")) ?? [unreadable]
  const filters = [...new Set(parts.flatMap((part) => part.filters))]
  if (filters.includes(allTopics)) return { filters: [allTopics], isExact: true }
  return { filters, isExact: parts.every(({ isExact }) => isExact) }
}
