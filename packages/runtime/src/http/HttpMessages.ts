/**
 * The requests and answers of `OutgoingHttp`.
 */
import type { Readable } from "node:stream"

/** Every request has a time limit: its own, or that of the caller who aborts the signal. It also covers the body of the answer. */
type TimeLimit =
  { readonly timeoutMs: number; readonly signal?: AbortSignal } | { readonly timeoutMs?: undefined; readonly signal: AbortSignal }

export type HttpRequest = TimeLimit & {
  /** A user name and a password in a URL become Basic authentication. A target with `path` is sent without being normalized. */
  readonly url: string | URL | { readonly origin: string; readonly path: string }
  /** Default: GET. */
  readonly method?: string
  readonly headers?: Readonly<Record<string, string | undefined>>
  readonly body?: string | Uint8Array | URLSearchParams | undefined
  /**
   * Whether the request is sent once more if its connection closes before the answer begins, as happens when the server has just closed an
   * idle connection. The server may have processed the first request, so a caller that must know this sets false and retries by itself.
   */
  readonly isRepeatable: boolean
  /** For a long download: the longest wait for the answer to begin, and between two parts of its body. */
  readonly silenceMsMax?: number
}

export interface HttpHead {
  readonly status: number
  /** The names are in lower case. The values of a repeated header are joined by commas. */
  readonly headers: ReadonlyMap<string, string>
}

export interface HttpAnswer extends HttpHead {
  readonly body: Buffer
}

/** An answer whose body is still arriving. Call `read`, or consume or destroy `stream`, to release the connection. */
export interface OpenAnswer extends HttpHead {
  /** The bytes as they were sent. */
  readonly stream: Readable
  /** Rejects, and closes the connection, as soon as the body exceeds the limit. The limit also applies after decompression. */
  read(bytesMax: number): Promise<Buffer>
}

export const isSuccess = ({ status }: HttpHead): boolean => status >= 200 && status < 300
