/**
 * What a shell offers at the Tab key: commands, options, configuration keys, and the names of what the running broker has.
 *
 * `effectmq --completions SHELL` prints a script that the shell loads. The script asks `effectmq __complete -- WORD...` for each Tab; the last
 * word is the one that is being typed. A broker that does not answer soon offers no names.
 */
import type { RouteName } from "@effectmq/schemas/admin/AdminRoutes"
import { keyNames } from "@effectmq/schemas/config/Settings"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Redacted from "effect/Redacted"
import * as Schema from "effect/Schema"
import { type AdminTarget, callAs } from "../adminClient/AdminClient.js"
import { type CommandInfo, findCommand, findOption, nameOf as commandNameOf } from "./CommandTree.js"

const bash = `_effectmq() {
  local IFS=$'\\n'
  COMPREPLY=($(effectmq __complete -- "\${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null))
  [[ \${COMPREPLY[0]} == *= ]] && compopt -o nospace
}
complete -o default -F _effectmq effectmq`

const zsh = `#compdef effectmq
_effectmq() {
  local -a found
  found=(\${(f)"$(effectmq __complete -- "\${(@)words[2,CURRENT]}" 2>/dev/null)"})
  if (( \${#found} )); then compadd -S '' -- \${(M)found:#*=}; compadd -- \${found:#*=}; else _files; fi
}
compdef _effectmq effectmq`

const fish = `complete -c effectmq -a '(effectmq __complete -- (commandline -opc)[2..-1] (commandline -ct | string collect --allow-empty) 2>/dev/null)'`

const scriptByShell: Readonly<Record<string, string>> = { bash, sh: bash, zsh, fish }

/** undefined for a shell that is not known. */
export const script = (shell: string): string | undefined =>
  Object.hasOwn(scriptByShell, shell) ? scriptByShell[shell] : undefined

type ListRoute = Exclude<Extract<RouteName, `GET ${string}`>, `${string}:${string}`>

/** Where the admin API lists what a command takes as its first argument. */
const listedAt: Readonly<Record<string, ListRoute>> = {
  "user passwd": "GET /users",
  "user delete": "GET /users",
  "user role": "GET /users",
  "tenant alter": "GET /tenants",
  "tenant delete": "GET /tenants",
  "topic show": "GET /topics",
  "topic read": "GET /topics",
  "topic alter": "GET /topics",
  "topic empty": "GET /topics",
  "topic delete": "GET /topics",
  "group show": "GET /groups",
  "group reset": "GET /groups",
  "group delete": "GET /groups",
  "session show": "GET /sessions",
  "session kick": "GET /sessions",
  "session delete": "GET /sessions",
  "retained show": "GET /retained",
  "retained delete": "GET /retained",
  "delayed cancel": "GET /delayed",
  "acl move": "GET /acl",
  "acl delete": "GET /acl",
  "queue show": "GET /amqp/queues",
  "queue purge": "GET /amqp/queues",
  "queue delete": "GET /amqp/queues",
  "exchange delete": "GET /amqp/exchanges",
  "policy delete": "GET /amqp/policies",
  "cluster promote": "GET /cluster",
  "cluster remove": "GET /cluster",
  "cluster replace": "GET /cluster",
  "cluster transfer": "GET /cluster"
}

const takesKey = new Set(["config show", "config set", "config unset"])

/** The same for values of options. */
const listedForOption: Readonly<Record<string, ListRoute>> = {
  "--tenant": "GET /tenants",
  "--user": "GET /users",
  "--client-id": "GET /sessions"
}

const answerMsMax = 2000

const valueOf = (words: ReadonlyArray<string>, option: string): Option.Option<string> =>
  Option.fromNullishOr(words.includes(option) ? words[words.indexOf(option) + 1] : undefined)

const targetOf = (words: ReadonlyArray<string>): AdminTarget => ({
  admin: valueOf(words, "--admin"),
  token: Option.map(valueOf(words, "--token"), (token) => Redacted.make(token)),
  tenant: Option.getOrElse(valueOf(words, "--tenant"), () => "default")
})

/** What identifies one of a list, whatever list it is. */
const nameOf = (item: unknown): string => {
  const fields = item as Readonly<Record<string, unknown>>
  return String(
    fields["id"] ?? fields["nodeId"] ?? fields["name"] ?? fields["clientId"] ?? fields["group"] ?? fields["topic"] ?? ""
  )
}

const namesAt = (route: ListRoute, words: ReadonlyArray<string>): Effect.Effect<ReadonlyArray<string>> =>
  callAs(targetOf(words), route, { answerMsMax }, Schema.Unknown).pipe(
    Effect.map((answer) => (Array.isArray(answer) ? answer : (Object.values(answer as object).find(Array.isArray) ?? []))),
    Effect.map((items: ReadonlyArray<unknown>) => items.map(nameOf)),
    Effect.orElseSucceed(() => [])
  )

/** What the last of the words may become. */
export const candidates = (root: CommandInfo, words: ReadonlyArray<string>): Effect.Effect<ReadonlyArray<string>> =>
  Effect.gen(function* () {
    const typed = words.at(-1) ?? ""
    const before = words.slice(0, -1)
    const found = findCommand(root, before)
    const path = found.path.join(" ")
    const takesValue = (word = "") => findOption(found, word)?.value !== undefined
    const last = before.at(-1) ?? ""
    const ofWords = function* () {
      if (last === "--set") return keyNames.map((name) => `${name}=`)
      if (last in listedForOption) return yield* namesAt(listedForOption[last], before)
      if (takesValue(last)) return findOption(found, last)?.choices ?? []
      if (typed.startsWith("-")) return found.options.map(({ name }) => name)
      if (before.length === found.path.length && found.subcommands.length > 0) return found.subcommands.map(commandNameOf)
      const given = before.filter((word, at) => !word.startsWith("-") && !takesValue(before[at - 1]))
      const place = given.length - found.path.length
      const choice = found.parameters[place]?.choices
      if (choice !== undefined) return choice
      if (place > 0) return []
      if (takesKey.has(path)) return keyNames
      const at = listedAt[path]
      return at === undefined ? [] : yield* namesAt(at, before)
    }
    const all: ReadonlyArray<string> = yield* Effect.gen(ofWords)
    // A shell would take a name with a space for two.
    return all.filter((name) => name.startsWith(typed) && name !== "" && !/[\s\u0000-\u001f\u007f]/.test(name))
  })
