/**
 * With `--processes` each process has data of its own. The first one fetches the others' parts of a backup from their admin ports, on
 * loopback, and passes the bytes on.
 */
import { TarReader } from "@effectmq/bytes/Tar"
import { isSuccess } from "@effectmq/runtime/http/HttpMessages"
import { OutgoingHttp } from "@effectmq/runtime/http/OutgoingHttp"
import { backupNames } from "@effectmq/schemas/admin/Backup"
import type { Status } from "@effectmq/schemas/admin/Status"
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import * as FileSystem from "effect/FileSystem"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { NodeState } from "../NodeState.js"
import { processesIn, processFolder, processStep } from "../ProcessLayout.js"
import { ServerSettings } from "../ServerSettings.js"
import { AdminError } from "../http/AdminRequest.js"
import { problemsInContents } from "./contentsFile.js"

const silenceMsMax = 300_000
const errorBytesMax = 64 * 1024

/** The requests stay on this machine, so they must not go through a proxy. */
const http = OutgoingHttp.direct({ keepsAlive: false })

const silent = (index: number) =>
  new AdminError({ status: 503, error: "NoBackup", message: `process ${index} of this node does not answer: try again later` })

/** Fails unless the part ends with its list of files. At its end, `onSound` is called if that list names no problem. */
const completePart = (
  index: number,
  body: AsyncIterable<Uint8Array>,
  onSound: () => void
): Stream.Stream<Uint8Array, AdminError> => {
  const reader = new TarReader()
  const contentsPath = `${processFolder(index)}/${backupNames.contents}`
  const contents: Array<Buffer> = []
  let last = ""
  const note = (chunk: Uint8Array) => {
    for (const part of reader.push(chunk)) {
      if (part.kind === "file") last = part.entry.path
      else if (part.kind === "content" && last === contentsPath) contents.push(Buffer.from(part.bytes))
    }
    return chunk
  }
  const readContents = Effect.try({
    try: () => {
      if (problemsInContents(Buffer.concat(contents)) === undefined) onSound()
    },
    catch: () => silent(index)
  })
  const end = Stream.suspend(() => (last === contentsPath ? Stream.fromEffectDrain(readContents) : Stream.fail(silent(index))))
  const chunks = Stream.fromAsyncIterable(body, () => silent(index))
  return Stream.concat(Stream.map(chunks, note), end)
}

const fetchPart = (index: number, url: string, token: string | undefined, onSound: () => void) =>
  Effect.gen(function* () {
    const { signal } = yield* Effect.acquireRelease(
      Effect.sync(() => new AbortController()),
      (controller) => Effect.sync(() => controller.abort())
    )
    const headers = token === undefined ? {} : { authorization: `Bearer ${token}` }
    const answered = <A>(call: () => Promise<A>) => Effect.tryPromise({ try: call, catch: () => silent(index) })
    const response = yield* answered(() => http.open({ url, headers, signal, silenceMsMax, isRepeatable: false }))
    if (isSuccess(response)) return Stream.suspend(() => completePart(index, response.stream, onSound))
    const message = yield* answered(async () => String(JSON.parse(String(await response.read(errorBytesMax))).message))
    return yield* Effect.fail(new AdminError({ status: response.status, error: "NoBackup", message }))
  })

/** Counts the processes by their folders, so that a process that is down is not left out. */
export const processCount = Effect.gen(function* () {
  const dataDir = (yield* ServerSettings).live.current["data.dir"]
  return processesIn(yield* Effect.orElseSucceed((yield* FileSystem.FileSystem).readDirectory(dataDir), () => []))
}).pipe(Effect.provide(NodeFileSystem.layer))

/**
 * Requests a backup from every other process and returns one stream for each. The streams can be read until the scope ends.
 * `areSound` returns true after every stream has been read, unless a process has reported missing or damaged data.
 */
export const processBackupsOf = (backupId: string | undefined) =>
  Effect.gen(function* () {
    const settings = (yield* ServerSettings).live.current
    const count = yield* processCount
    const answers = yield* (yield* NodeState).ofProcesses?.("/api/v1/status") ?? Effect.succeed([])
    const statuses = answers.map((text) => JSON.parse(text) as Status)
    let soundCount = 0
    const parts = yield* Effect.forEach(
      Array.from({ length: count - 1 }, (_, at) => at + 2),
      (index) => {
        const status = statuses.find(({ nodeId }) => Math.floor(nodeId / processStep) + 1 === index)
        const port = status?.listeners.find(({ name }) => name === "admin.http")?.port
        const url = `http://127.0.0.1:${port}/api/v1/backup?process=${index}${backupId === undefined ? "" : `&backupId=${backupId}`}`
        return port === undefined
          ? Effect.fail(silent(index))
          : fetchPart(index, url, settings["admin.token"], () => soundCount++)
      },
      { concurrency: "unbounded" }
    )
    return Object.assign(parts, { areSound: () => soundCount === parts.length })
  })
