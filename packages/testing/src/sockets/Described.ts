/**
 * How the frames of a connection appear in the trace.
 */
export type Direction = "sent" | "received"

export interface Described {
  readonly text: string
  /** It carries a message, a request between services, or the acknowledgement or commit of a consumer. */
  readonly isMessage: boolean
}

export interface Protocol {
  /** The size of the frame that `bytes` begin with; undefined if too few bytes have come to tell. */
  frameSize(bytes: Buffer): number | undefined
  describe(frame: Buffer, direction: Direction): Described | undefined
}

export const previewCharactersMax = 160

export const shortened = (text: string, charactersMax = previewCharactersMax): string =>
  text.length > charactersMax ? `${text.slice(0, charactersMax)}…` : text

/** The readable parts of some bytes. */
export const preview = (bytes: Buffer): string =>
  shortened(
    bytes
      .toString("utf8", 0, 4 * previewCharactersMax)
      .match(/[^\p{Cc}\ufffd]+/gu)
      ?.join(" ") ?? `${bytes.length} bytes`
  )
