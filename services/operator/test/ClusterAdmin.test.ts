import * as HttpClient from "effect/http/HttpClient"
import * as HttpClientResponse from "effect/http/HttpClientResponse"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { soundIdsOf } from "../src/clients/ClusterAdmin.js"
import type { Pod } from "../src/core/Objects.js"
import { labelNames } from "../src/core/Roster.js"

it("tells a node that waits for its cluster from one that is broken or has not started", async () => {
  const bodies = [
    JSON.stringify({ status: "serving", fault: "no majority", degraded: "no majority" }),
    JSON.stringify({ status: "serving", fault: "the disk is full" }),
    JSON.stringify({ status: "starting", waitsFor: "its registration" }),
    "not JSON",
    JSON.stringify({ status: "serving" })
  ]
  const pods = bodies.map((_, at) => {
    const metadata = { name: `mq-${at + 1}-0`, labels: { [labelNames.node]: String(at + 1) } }
    return { kind: "Pod", metadata, status: { podIP: `192.0.2.${at}` } } as Pod
  })
  const client = HttpClient.make((request, url) => {
    const body = bodies[Number(url.hostname.split(".")[3])]
    return Effect.succeed(HttpClientResponse.fromWeb(request, new Response(body, { status: 503 })))
  })
  expect(await Effect.runPromise(Effect.provideService(soundIdsOf(pods), HttpClient.HttpClient, client))).toEqual([1, 5])
})
