/**
 * The few calls of WebHDFS that an object store needs. HttpFS takes the same.
 *
 * A call that moves bytes goes to the name node first, which answers with the address of a data node; the bytes are sent there. A call that
 * got no whole answer is repeated.
 */
import * as HttpBody from "effect/http/HttpBody"
import type * as HttpClient from "effect/http/HttpClient"
import * as HttpClientRequest from "effect/http/HttpClientRequest"
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import { ObjectStoreError, type ObjectStoreErrorReason } from "../../ObjectStore.js"

export interface WebHdfsOptions {
  /** For instance `http://namenode:9870`. */
  readonly url: string
  /** Who the node is to HDFS; none: whom HDFS takes it for. */
  readonly user?: string | undefined
  /** For one answer; what is large gets longer; 30 s. */
  readonly timeoutMs?: number | undefined
  /** How often a call is tried; 5. */
  readonly attemptsMax?: number | undefined
  /** Time between the first two attempts; 200 ms. */
  readonly retryMs?: number | undefined
}

export interface HdfsFile {
  /** In its folder. */
  readonly name: string
  readonly isFolder: boolean
  readonly sizeBytes: number
  readonly modifiedMs: number
  /** Stays the same over a rename. */
  readonly identity: string
}

interface Answer {
  readonly status: number
  readonly location: string | undefined
  readonly body: Buffer
}

type Method = "GET" | "PUT" | "DELETE"

interface FileStatus {
  readonly pathSuffix: string
  readonly type: string
  readonly length: number
  readonly modificationTime: number
  readonly fileId?: number
}

/** These say that another attempt may succeed: a name node that has just started, or is not the active one. */
const passing = new Set(["RetriableException", "StandbyException", "SafeModeException", "RecoveryInProgressException"])

/** HDFS sends every IOException as 403, also the failure of a data node. Only these are refusals. */
const lasting = /AccessControl|Security|Authorization|Token|Quota|NotDirectory|FileAlreadyExists|TooLong|ItemsExceeded/

/** Slower than this a transfer is given up. */
const bytesPerMsMin = 512

const fileOf = ({ fileId, length, modificationTime, pathSuffix, type }: FileStatus): HdfsFile => ({
  name: pathSuffix,
  isFolder: type === "DIRECTORY",
  sizeBytes: length,
  modifiedMs: modificationTime,
  identity: `${fileId}.${modificationTime}.${length}`
})

const isTrue = (json: { readonly boolean: boolean }): boolean => json.boolean === true

const failed = (reason: ObjectStoreErrorReason, message: string, cause?: unknown) =>
  new ObjectStoreError({ reason, message: `HDFS: ${message}`, cause })

/** The error of an answer; `what` was being done. */
const errorOf = (what: string, { body, status }: Answer): ObjectStoreError => {
  let exception = ""
  let text = body.toString("utf8", 0, 300)
  try {
    const remote = JSON.parse(body.toString()).RemoteException
    exception = String(remote.exception)
    text = String(remote.message).split("\n", 1)[0] as string
  } catch {
    // It is no answer of HDFS itself.
  }
  const said = `${what}: ${status} ${exception === "" ? text : `${exception}, ${text}`}`
  if (exception === "FileNotFoundException") return failed("absent", said)
  if (status === 401)
    return failed(
      "refused",
      `${said}. It requires Kerberos, which is not supported: use a cluster or an HttpFS with simple authentication`
    )
  if (status === 429 || passing.has(exception) || /safe mode/i.test(text)) return failed("throttled", said)
  const isIoFailure = status === 403 && exception !== "" && !lasting.test(exception)
  // A proxy whose server is down may say 404 too.
  return failed(status >= 500 || status === 404 || isIoFailure ? "unreachable" : "refused", said)
}

export class WebHdfs {
  private readonly base: string

  constructor(
    private readonly client: HttpClient.HttpClient,
    private readonly options: WebHdfsOptions
  ) {
    this.base = `${options.url.replace(/\/+$/, "")}/webhdfs/v1`
  }

  private send(what: string, method: Method, url: string, body?: Uint8Array): Effect.Effect<Answer, ObjectStoreError> {
    const request = HttpClientRequest.make(method)(url)
    const whole =
      body === undefined ? request : HttpClientRequest.setBody(request, HttpBody.uint8Array(body, "application/octet-stream"))
    const timeoutMs = (this.options.timeoutMs ?? 30_000) + Math.floor((body?.length ?? 0) / bytesPerMsMin)
    return this.client.execute(whole).pipe(
      Effect.flatMap((response) =>
        Effect.map(response.arrayBuffer, (bytes) => ({
          status: response.status,
          location: response.headers.location,
          body: Buffer.from(bytes)
        }))
      ),
      Effect.mapError((cause) => failed("unreachable", `${what}: ${cause.message}`, cause)),
      Effect.timeoutOrElse({
        duration: timeoutMs,
        orElse: () => Effect.fail(failed("unreachable", `${what}: no answer in ${timeoutMs} ms`))
      })
    )
  }

  /** One call; `body` undefined: nothing is sent, and a redirect is followed for what is to be read. */
  private once(
    method: Method,
    path: string,
    query: Readonly<Record<string, string>>,
    body?: Uint8Array
  ): Effect.Effect<Answer, ObjectStoreError> {
    const what = `${query.op} ${path}`
    const { user } = this.options
    const parameters = new URLSearchParams({ ...query, ...(user === undefined ? {} : { "user.name": user }) })
    return Effect.gen({ self: this }, function* () {
      let answer = yield* this.send(what, method, `${this.base}${path}?${parameters}`)
      if (answer.status === 307 && answer.location !== undefined) answer = yield* this.send(what, method, answer.location, body)
      else if (body !== undefined && answer.status < 300) {
        return yield* Effect.fail(failed("refused", `${what}: no data node was named for the bytes`))
      }
      return answer.status < 300 ? answer : yield* Effect.fail(errorOf(what, answer))
    })
  }

  /** A call that is answered with JSON. */
  private call<Json, A>(
    method: Method,
    path: string,
    query: Readonly<Record<string, string>>,
    read: (json: Json) => A
  ): Effect.Effect<A, ObjectStoreError> {
    const parse = ({ body }: Answer) =>
      Effect.try({
        try: () => read(JSON.parse(body.toString())),
        catch: (cause) => failed("unreachable", `${query.op} ${path}: the answer is not from WebHDFS`, cause)
      })
    return this.patiently(Effect.flatMap(this.once(method, path, query), parse))
  }

  private patiently<A>(call: Effect.Effect<A, ObjectStoreError>): Effect.Effect<A, ObjectStoreError> {
    const { attemptsMax = 5, retryMs = 200 } = this.options
    return Effect.retry(call, {
      times: attemptsMax - 1,
      while: ({ reason }) => reason === "unreachable" || reason === "throttled",
      schedule: Schedule.jittered(Schedule.exponential(retryMs))
    })
  }

  /** Makes a file with these bytes, in place of one that an earlier attempt left. Folders above it are made too. */
  create(path: string, bytes: Uint8Array): Effect.Effect<void, ObjectStoreError> {
    // With SYNC_BLOCK the data nodes sync each block before the file is closed. APPEND has no such flag.
    const query = { op: "CREATE", overwrite: "true", createflag: "create,overwrite,sync_block" }
    return Effect.asVoid(this.patiently(this.once("PUT", path, query, bytes)))
  }

  open(path: string, offset: number, length: number): Effect.Effect<Buffer, ObjectStoreError> {
    const query = { op: "OPEN", offset: String(offset), length: String(length) }
    const reading = Effect.flatMap(this.once("GET", path, query), ({ body }) =>
      body.length === length
        ? Effect.succeed(body)
        : Effect.fail(failed("unreachable", `OPEN ${path}: ${body.length} of ${length} bytes came`))
    )
    return this.patiently(reading)
  }

  status(path: string): Effect.Effect<HdfsFile, ObjectStoreError> {
    return this.call("GET", path, { op: "GETFILESTATUS" }, (json: { FileStatus: FileStatus }) => fileOf(json.FileStatus))
  }

  /** What is in a folder. */
  list(path: string): Effect.Effect<ReadonlyArray<HdfsFile>, ObjectStoreError> {
    return this.call("GET", path, { op: "LISTSTATUS" }, (json: { FileStatuses: { FileStatus: Array<FileStatus> } }) =>
      json.FileStatuses.FileStatus.map(fileOf)
    )
  }

  /** False where the target is there or the source is not, also after an attempt that succeeded and lost its answer. */
  rename(from: string, to: string): Effect.Effect<boolean, ObjectStoreError> {
    return this.call("PUT", from, { op: "RENAME", destination: to }, isTrue)
  }

  /** Removes a file or a folder with all in it; one that is not there is no error. */
  remove(path: string): Effect.Effect<void, ObjectStoreError> {
    return Effect.asVoid(this.call("DELETE", path, { op: "DELETE", recursive: "true" }, isTrue))
  }
}
