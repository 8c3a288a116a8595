/**
 * Keys and values can be read and told apart, and the text that is shown for a key finds that key.
 */
import { describe, expect, it } from "vitest"
import { type Format, keyQuery, shownAs } from "../page/content/formats.js"

const hex = (digits: string) => new Uint8Array(Buffer.from(digits, "hex"))

describe("bytes in a format", () => {
  const cases: ReadonlyArray<readonly [Format, string, string]> = [
    ["auto", "00000000000000c8", "00 00 00 00 00 00 00 c8"],
    ["auto", "0000000000000041", "00 00 00 00 00 00 00 41"],
    ["integer", "ffffffffffffffff", "-1"],
    ["integer", "7fffffffffffffff", "9223372036854775807"],
    ["integer", "61626364", "1633837924"],
    ["float", "4035800000000000", "21.5"],
    ["hex", "6162", "61 62"]
  ]
  it.each(cases)("%s shows %s as %s, which finds it", (format, digits, text) => {
    expect(shownAs(format, hex(digits)).text).toBe(text)
    expect(keyQuery(text, format).keyHex?.split(",")).toContain(digits)
  })

  it("keeps similar keys apart", () => {
    const keys = ["", "a", "a ", " a", '"a "', "\ufeffa", "ff"].map((text) => Buffer.from(text))
    const shown = [...keys, hex("ff"), hex("fe")].map((key) => JSON.stringify(shownAs("auto", key)))
    expect(new Set(shown).size).toBe(shown.length)
  })

  it("seeks a number as text and as an integer of each size that holds it", () => {
    expect(keyQuery("70000", "auto")).toEqual({ key: "70000", keyHex: "0000000000011170,00011170" })
    expect(keyQuery("order-7", "auto")).toEqual({ key: "order-7" })
  })
})
