/**
 * What clients send is shown and never obeyed, by people, terminals or spreadsheets.
 */
import { describe, expect, it } from "vitest"
import { changeWords } from "../page/node/changeWords.js"
import {
  ago,
  bytes,
  csvOf,
  duration,
  lineOf,
  milliseconds,
  payloadText,
  rate,
  short,
  shortList,
  visible,
  timeMsOf
} from "../page/text.js"

describe("names of others", () => {
  it("show control characters and marks that turn the direction of writing", () => {
    expect(visible("bell\u0007")).toBe("bell\\u0007")
    expect(visible("tur\u202egnp.exe")).toBe("tur\\u202egnp.exe")
    expect(visible("zero\u200bwidth")).toBe("zero\\u200bwidth")
    expect(visible("<script>é日本</script>")).toBe("<script>é日本</script>")
  })

  it("are cut where they are long, however long", () => {
    expect(short("a".repeat(120))).toBe("a".repeat(120))
    expect(short("a".repeat(65_536))).toBe(`${"a".repeat(120)}…`)
    expect(short("\u0000".repeat(65_536)).length).toBe(121)
  })

  it("make a short list, however many and long they are", () => {
    expect([shortList([]), shortList(["a", "b"])]).toEqual(["", "a, b"])
    expect(shortList(Array.from({ length: 120 }, () => "a".repeat(32_000)))).toBe(`${`${"a".repeat(120)}…, `.repeat(10)}…`)
  })
})

describe("a file for a spreadsheet", () => {
  it("keeps text that looks like a formula as text, and numbers as numbers", () => {
    expect(csvOf([["=1+1", "+1", "-1", "@x", " =1", "\t=1", 'say "hi"', -5, null]])).toBe(
      `"'=1+1","'+1","'-1","'@x","' =1","'\t=1","say ""hi""","-5",""\r\n`
    )
  })
})

describe("payloads", () => {
  const base64 = (text: string | Uint8Array) => Buffer.from(text).toString("base64")

  it("are JSON set out in lines, text as it is, or bytes", () => {
    expect(payloadText(base64('{"a":[1]}'))).toBe('{\n  "a": [\n    1\n  ]\n}')
    expect(payloadText(base64("{not json"))).toBe("{not json")
    expect(payloadText(base64("two\nlines\u0007"))).toBe("two\nlines\\u0007")
    expect(payloadText(base64(Uint8Array.of(0, 255)))).toBe("00 ff")
    expect(payloadText(null)).toBe("(no value)")
    expect(payloadText(base64("x".repeat(10_000)))).toBe(`${"x".repeat(4096)}\n… 10000 bytes in total`)
  })
})

describe("one line of a payload", () => {
  it("has what fits, without line ends", () => {
    expect(lineOf('{\n  "a": 1\n}')).toBe('{ "a": 1 }')
    expect(lineOf("x".repeat(101))).toBe(`${"x".repeat(100)}…`)
  })
})

describe("changes", () => {
  it("are sentences, in which names of others stay text", () => {
    const words = (change: string, target: string, more: { readonly detail?: string; readonly count?: number } = {}) =>
      changeWords({ change, target, count: 1, ...more })
    expect(words("user-put", "anna")).toBe("user anna saved")
    expect(words("amqp-queue-purge", "mail\n", { count: 3 })).toBe("queue mail\\u000a purged, 3 times")
    expect(words("config-set", "log.level", { detail: '"warn"' })).toBe('setting log.level changed to "warn"')
    expect(words("acl-put", "mxw", { detail: "deny publish a/#" })).toBe("ACL rule deny publish a/# saved")
    expect(words("user-put-password", "alice")).toBe("set the password of alice")
    expect(words("connector-put", "hook", { detail: "webhook" })).toBe("connector hook saved (webhook)")
    expect(words("cluster-leader", "2")).toBe("transferred leadership: 2")
    expect(words("something-new", "x")).toBe("something x new")
  })
})

describe("figures", () => {
  it("say how long ago, how long and how many", () => {
    expect([0, 59, 60, 7200, 200_000].map((seconds) => ago(1000, 1000 + seconds * 1000))).toEqual([
      "just now",
      "just now",
      "1 min ago",
      "2 h ago",
      "2 d ago"
    ])
    expect([0.25, 12.3, 2500, 90_000].map(milliseconds)).toEqual(["0.3 ms", "12 ms", "2.5 s", "1 min 30 s"])
    expect([0, 1.26, 1234.5].map(rate)).toEqual(["0", "1.3", "1,235"])
  })

  it("are as people read them", () => {
    expect([bytes(0), bytes(1536), bytes(5 * 1024 ** 3)]).toEqual(["0 B", "1.5 KiB", "5.0 GiB"])
    expect([duration(59), duration(3700), duration(90_000)]).toEqual(["59 s", "1 h 1 min", "1 d 1 h"])
  })
})

describe("a payload", () => {
  it("keeps the numbers and keys of JSON as they were sent", () => {
    expect(payloadText(new TextEncoder().encode('{"id":9007199254740993, "id":[1.0,{}],"a, b":"\\" :"}'))).toBe(
      '{\n  "id": 9007199254740993,\n  "id": [\n    1.0,\n    {}\n  ],\n  "a, b": "\\" :"\n}'
    )
  })

  it("says its size wherever it is cut, also inside a character", () => {
    expect(payloadText(new Uint8Array(2000).fill(255))).toMatch(/ff\n… 2000 bytes in total$/)
    expect(payloadText(new TextEncoder().encode("€".repeat(5000)))).toMatch(/€\n… 15000 bytes in total$/)
  })
})

it("reads a time only if its day exists", () => {
  expect(timeMsOf("2028-02-29 12:00")).toBe(new Date(2028, 1, 29, 12).getTime())
  expect(["2027-02-31 12:00", "2027-13-01 12:00", "2027-01-01 25:00", "noon"].map(timeMsOf)).toEqual(Array(4).fill(undefined))
})
