/**
 * The memory that the decoded values of one payload may take. One byte of a payload can become an object of a hundred.
 */
import { noteAllocated } from "./allocations.js"
import { threadShares } from "./threadShares.js"

/** About what V8 needs. Every value has a slot in its array or object, and the other figures are in addition to that. A list grows in steps. */
export const valueBytes = { slot: 16, string: 24, object: 64, buffer: 112, logical: 160, list: 176 } as const

/** Shorter JSON is not worth a look at each character. */
const scannedLengthMin = 1024
const usualBytesPerCharacter = 8
/** No JSON takes more, so a text that would fit even then is not scanned either. */
const bytesPerCharacterMax = 80

/** A number whose spelling or digits a double does not keep. An exact parser makes an object of it. */
const inexactNumber = /-?(?:[\d.]{16}|[\d.]+[eE]|\d+\.\d*0(?!\d)|0\.0{6})|-0(?!\.)/y

const isInNumber = (code: number): boolean => code >= 0x2d && code <= 0x39

const jsonValueBytesOf = (text: string, isExact: boolean): number => {
  let bytes = 0
  for (let at = 0; at < text.length; at++) {
    let code = text.charCodeAt(at)
    if (code === 0x22) {
      for (at++; at < text.length && (code = text.charCodeAt(at)) !== 0x22; at++) if (code === 0x5c) at++
      bytes += valueBytes.string
    } else if ((code | 0x20) === 0x7b) bytes += valueBytes.object
    else if (code === 0x2c) bytes += valueBytes.slot
    else if (isExact && isInNumber(code)) {
      inexactNumber.lastIndex = at
      if (inexactNumber.test(text)) bytes += valueBytes.logical
      while (isInNumber(text.charCodeAt(at + 1))) at++
    }
  }
  return bytes
}

export class DecodingRoom {
  /** What all payloads of this thread have taken so far, so that a caller can tell what the values that it holds have cost. */
  static totalBytes = 0
  private leftBytes = threadShares.decoding

  /** `refuse` throws the caller's kind of error. */
  private constructor(private readonly refuse: (message: string) => never) {}

  /** Returns undefined without a memory budget, where nothing is counted. */
  static open(refuse: (message: string) => never): DecodingRoom | undefined {
    return threadShares.decoding === Number.POSITIVE_INFINITY ? undefined : new DecodingRoom(refuse)
  }

  take(bytes: number): void {
    if ((this.leftBytes -= bytes) < 0) this.refuse("the payload holds too many values for this node: see node.memoryBytes")
    DecodingRoom.totalBytes += bytes
    noteAllocated(bytes)
  }

  /** Call it before the text is parsed, because `JSON.parse` cannot be stopped. `isExact` is for the parsers of `ExactJson`. */
  takeJson(text: string, isExact = false): void {
    const isScanned = text.length >= scannedLengthMin && bytesPerCharacterMax * text.length > this.leftBytes
    this.take(isScanned ? jsonValueBytesOf(text, isExact) : usualBytesPerCharacter * text.length)
  }
}
