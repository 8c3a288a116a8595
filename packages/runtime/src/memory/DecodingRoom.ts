/**
 * The memory that the decoded values of one payload may take on a small node. One byte of a payload can become an object of a hundred.
 */
import { processMemory } from "./ProcessMemory.js"
import { noteAllocated } from "./allocations.js"

/** About what V8 needs. Every value has a slot in its array or object, and the other figures are in addition to that. A list grows in steps. */
export const valueBytes = { slot: 16, string: 24, object: 64, buffer: 112, logical: 160, list: 176 } as const

/** Shorter JSON is not worth a look at each character. */
const scannedLengthMin = 1024
const usualBytesPerCharacter = 8

/** A number whose spelling or digits a double does not keep. An exact parser makes an object of it. */
const inexactNumber = /-?(?:[\d.]{16}|[\d.]+[eE]|\d+\.\d*0(?!\d)|0\.0{6})|-0(?!\.)/y

const isInNumber = (code: number): boolean => code >= 0x2d && code <= 0x39

const jsonValueBytesOf = (text: string, isExact: boolean): number => {
  if (text.length < scannedLengthMin) return usualBytesPerCharacter * text.length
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
  private leftBytes = DecodingRoom.bytesMax

  /** `refuse` throws the caller's kind of error. */
  private constructor(private readonly refuse: (message: string) => never) {}

  static get bytesMax(): number {
    return processMemory.isAmple ? Number.POSITIVE_INFINITY : processMemory.workingBytes / 8
  }

  /** Returns undefined on a node with ample memory, where nothing is counted. */
  static open(refuse: (message: string) => never): DecodingRoom | undefined {
    return processMemory.isAmple ? undefined : new DecodingRoom(refuse)
  }

  take(bytes: number): void {
    if ((this.leftBytes -= bytes) < 0) this.refuse("the payload holds too many values for this node: see node.memoryBytes")
    DecodingRoom.totalBytes += bytes
    noteAllocated(bytes)
  }

  /** Call it before the text is parsed, because `JSON.parse` cannot be stopped. `isExact` is for the parsers of `ExactJson`. */
  takeJson(text: string, isExact = false): void {
    this.take(jsonValueBytesOf(text, isExact))
  }
}
