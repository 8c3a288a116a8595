/**
 * What the page shows, as it is now: the broker tells of each change over one stream (server-sent events) while somebody looks. A tab that
 * nobody sees listens to nothing.
 */
import type { WatchEvent } from "@effectmq/schemas/admin/Events"
import { signal } from "@preact/signals"
import { useEffect, useLayoutEffect, useState } from "preact/hooks"
import { tenant } from "./address.js"
import {
  addressOf,
  addWarning,
  authorization,
  call,
  isDotSegment,
  type Query,
  Refused,
  refusalOf,
  signInWanted,
  token
} from "./api.js"

/** Why nothing new comes; undefined while it does. */
export const silence = signal<string | undefined>(undefined)

/** Why an answer may lack a part of the cluster, by the path that is watched. */
export const gapsByPath = signal<ReadonlyMap<string, string>>(new Map())

const noteGap = (path: string, gap: string | undefined): void => {
  if (gapsByPath.peek().get(path) === gap) return
  const others = [...gapsByPath.peek()].filter(([other]) => other !== path)
  gapsByPath.value = new Map(gap === undefined ? others : [...others, [path, gap]])
}

/** How many parts of the page wait for their first answer. */
export const unanswered = signal(0)

interface Answer {
  readonly data?: unknown
  readonly error?: string
  readonly isMissing?: boolean
}

type Listener = (answer: Answer) => void

/** By path below `/api/v1`, with its query. */
const listenersByPath = new Map<string, Set<Listener>>()

/** Longer ones do not fit beside the others: they are asked for again and again. */
const pathLengthMax = 4000
const pollMs = 5000
const retryMsMax = 5000

/** The broker sends a heartbeat every 15 seconds. A broker that hangs, or a lost network, does not close the stream. */
const quietMsMax = 20_000

/** By then, the broker has looked at a watched path again. */
const resyncMs = 3000

let stream: AbortController | undefined
let isPlanned = false

/** What was shown before stays beside the error, unless it no longer exists. */
const refusal = (status: number, error: string): Answer =>
  status === 404 ? { data: undefined, error, isMissing: true } : { error }

const tell = ({ body, stale, status, warning, watch }: WatchEvent): void => {
  if (!listenersByPath.has(watch)) return
  addWarning(warning)
  noteGap(watch, stale)
  if (status === 401) signInWanted.value = true
  const answer = status < 300 ? { data: body } : refusal(status, refusalOf(status, body))
  for (const listener of listenersByPath.get(watch) ?? []) listener(answer)
}

const read = async (body: ReadableStream<Uint8Array>, onData: () => void): Promise<void> => {
  const reader = body.getReader()
  const decoder = new TextDecoder()
  let text = ""
  for (;;) {
    const { done, value } = await reader.read()
    if (done) return
    onData()
    text += decoder.decode(value, { stream: true })
    const events = text.split("\n\n")
    text = events.pop() ?? ""
    for (const event of events) if (event.startsWith("data: ")) tell(JSON.parse(event.slice(6)) as WatchEvent)
  }
}

const wait = (ms: number, signal: AbortSignal) =>
  new Promise<void>((resolve) => {
    const timer = setTimeout(resolve, ms)
    signal.addEventListener("abort", () => {
      clearTimeout(timer)
      resolve()
    })
  })

/** Listens until it is aborted, again and again where the broker goes away. */
const listen = async (paths: ReadonlyArray<string>, { signal }: AbortController): Promise<void> => {
  const query = new URLSearchParams(paths.map((path): [string, string] => ["watch", path]))
  for (let retryMs = 250; !signal.aborted; retryMs = Math.min(retryMsMax, retryMs * 2)) {
    const quiet = new AbortController()
    let watchdog: ReturnType<typeof setTimeout> | undefined
    const expectData = () => {
      clearTimeout(watchdog)
      watchdog = setTimeout(() => quiet.abort(), quietMsMax)
    }
    try {
      expectData()
      const response = await fetch(`/api/v1/events?${query}`, {
        headers: authorization(),
        signal: AbortSignal.any([signal, quiet.signal])
      })
      if (response.status === 401) {
        signInWanted.value = true
        return
      }
      if (response.ok && response.body !== null) {
        silence.value = undefined
        retryMs = 250
        await read(response.body, expectData)
      } else silence.value = refusalOf(response.status, await response.json().catch(() => undefined))
    } catch {
      if (!signal.aborted) silence.value = "The broker is not responding. Reconnecting; the data shown may be stale."
    } finally {
      clearTimeout(watchdog)
    }
    await wait(retryMs, signal)
  }
}

/** One stream for all that is shown: a browser has few connections to one server. */
const reopen = (): void => {
  if (isPlanned) return
  isPlanned = true
  setTimeout(() => {
    isPlanned = false
    stream?.abort()
    stream = undefined
    const paths = [...listenersByPath.keys()]
    if (document.hidden || paths.length === 0) return
    stream = new AbortController()
    void listen(paths, stream)
  })
}

document.addEventListener("visibilitychange", reopen)
token.subscribe(reopen)

let resyncTimer: ReturnType<typeof setTimeout> | undefined

/** A stream reports only changes, so it would never correct a reloaded answer that has returned to its old value. A new stream does. */
const resyncSoon = (): void => {
  clearTimeout(resyncTimer)
  resyncTimer = setTimeout(reopen, resyncMs)
}

const watch = (path: string, listener: Listener): (() => void) => {
  const listeners = listenersByPath.get(path) ?? new Set()
  listeners.add(listener)
  listenersByPath.set(path, listeners)
  // Also for a path that is watched already: only a new stream repeats an answer that has not changed.
  reopen()
  return () => {
    listeners.delete(listener)
    if (listeners.size > 0) return
    listenersByPath.delete(path)
    noteGap(path, undefined)
    reopen()
  }
}

export interface Live<A> {
  readonly data: A | undefined
  readonly error: string | undefined
  /** The answer was 404. */
  readonly isMissing: boolean
  /** Asks at once: after a change that was made here. */
  readonly reload: () => void
}

/** What the path answers, now and whenever that changes; `undefined` asks for nothing. */
export const useLive = <A>(path: ReadonlyArray<string> | undefined, query: Query = {}): Live<A> => {
  const address = path === undefined ? undefined : addressOf(path, query)
  const [answer, setAnswer] = useState<Answer & { readonly of?: string }>({})
  const load = async (): Promise<void> => {
    if (path === undefined || address === undefined) return
    try {
      setAnswer({ of: address, data: await call<A>(path, { query }) })
    } catch (problem) {
      setAnswer((before) => ({
        data: before.of === address ? before.data : undefined,
        of: address,
        ...(problem instanceof Refused ? refusal(problem.status, problem.message) : { error: "the broker is not responding" })
      }))
    }
  }
  useEffect(() => {
    if (address === undefined) return
    if (address.length <= pathLengthMax && !path?.some(isDotSegment)) {
      return watch(address, (answer) =>
        setAnswer((before) => ({ data: before.of === address ? before.data : undefined, ...answer, of: address }))
      )
    }
    void load()
    const timer = setInterval(() => void load(), pollMs)
    return () => clearInterval(timer)
  }, [address, token.value, tenant.value])
  // What was asked before is not the answer to this.
  const isOwn = answer.of === address
  const isWaiting = address !== undefined && !isOwn
  useLayoutEffect(() => {
    if (!isWaiting) return
    unanswered.value++
    return () => void unanswered.value--
  }, [isWaiting])
  return {
    data: isOwn ? (answer.data as A | undefined) : undefined,
    error: isOwn ? answer.error : undefined,
    isMissing: isOwn && answer.isMissing === true,
    reload: () => void load().then(resyncSoon)
  }
}
