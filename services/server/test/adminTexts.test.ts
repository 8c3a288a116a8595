/**
 * Scripts match the refusals of the admin API, so their texts are frozen. `adminTexts.txt` has one request a line, with the status and the body
 * that release 0.10.0 answered, separated by tabs. `LONG` stands for 2,000 letters.
 */
import { readFileSync } from "node:fs"
import { request } from "node:http"
import { text } from "node:stream/consumers"
import { expect, it } from "@effect/vitest"
import { AdminServer } from "@effectmq/admin/AdminServer"
import * as Effect from "effect/Effect"
import { wholeServer } from "./adminHarness.js"

const long = "l".repeat(2000)

/** `fetch` would normalise the path. */
const answerOf = (port: number, method: string, path: string, body: string) =>
  new Promise<string>((resolve, reject) => {
    const headers = { "content-length": Buffer.byteLength(body) }
    request({ host: "127.0.0.1", port, method, path, headers }, (response) =>
      resolve(text(response).then((answer) => `${response.statusCode}\t${answer}`))
    )
      .on("error", reject)
      .end(body)
  })

it.live("answers bad requests and odd paths as release 0.10.0 did", () =>
  Effect.gen(function* () {
    const { port } = yield* AdminServer
    for (const line of readFileSync(new URL("adminTexts.txt", import.meta.url), "utf8")
      .trim()
      .split("\n")) {
      const [method, path, body, status, expected = ""] = line.replaceAll("LONG", long).split("\t")
      const answer = yield* Effect.promise(() => answerOf(port, method, path, body))
      expect.soft(answer, line.slice(0, 100)).toBe(`${status}\t${expected}`)
    }
  }).pipe(Effect.provide(wholeServer()))
)
