/**
 * The bytes of a key or a payload: one line at first, and on request the whole of it and a download.
 */
import { useState } from "preact/hooks"
import { bytes as sizeText, lineOf } from "../text.js"
import { Problem } from "../ui.js"
import { type Format, shownAs } from "./formats.js"
import { saveFile } from "./saveFile.js"

const firstBytesMax = 4096
/** A browser becomes slow with more text than this. */
const shownBytesMax = 1024 * 1024

interface ContentProps {
  readonly bytes: Uint8Array
  /** The whole size, if `bytes` may be only the beginning. `loadWhole` then fetches all of them. */
  readonly sizeBytes?: number | undefined
  /** In place of `sizeBytes`: more bytes may follow. */
  readonly isSizeUnknown?: boolean
  readonly loadWhole?: () => Promise<Uint8Array>
  readonly format?: Format
  readonly fileName: string
}

export const Content = ({
  bytes,
  fileName,
  format = "auto",
  isSizeUnknown = false,
  loadWhole,
  sizeBytes = bytes.length
}: ContentProps) => {
  const [whole, setWhole] = useState<Uint8Array>()
  const [problem, setProblem] = useState<string>()
  const part = whole?.subarray(0, shownBytesMax) ?? bytes.subarray(0, firstBytesMax)
  const isCut = part.length < (whole?.length ?? sizeBytes)
  const { note, text } = shownAs(format, part, isCut)
  const line = lineOf(text.slice(0, firstBytesMax))
  const withWhole = (use: (all: Uint8Array) => void) => async () => {
    try {
      use(whole ?? ((isSizeUnknown || bytes.length < sizeBytes) && loadWhole !== undefined ? await loadWhole() : bytes))
      setProblem(undefined)
    } catch (error) {
      setProblem(error instanceof Error ? error.message : String(error))
    }
  }
  return (
    <>
      {line === text && !isCut ? (
        <code class="spaced">{text}</code>
      ) : (
        <details class="payload">
          <summary>
            <code>{line}</code>
          </summary>
          <div class="acts">
            {isCut && whole === undefined ? (
              <button type="button" class="small" onClick={withWhole(setWhole)}>
                {sizeBytes > shownBytesMax ? `Show the first ${sizeText(shownBytesMax)}` : "Show all"}
              </button>
            ) : null}
            <button type="button" class="small" onClick={withWhole((all) => saveFile(fileName, all))}>
              Download
            </button>
          </div>
          <Problem of={problem} />
          <pre>{isCut ? `${text}…` : text}</pre>
        </details>
      )}
      {note === undefined && !isCut ? null : (
        <div class="pair quiet">
          {[
            note,
            isCut && `${isSizeUnknown && whole === undefined ? "at least " : ""}${sizeText(whole?.length ?? sizeBytes)} in total`
          ]
            .filter(Boolean)
            .join(", ")}
        </div>
      )}
    </>
  )
}
