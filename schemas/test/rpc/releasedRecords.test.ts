/**
 * JSON records as release 0.9.0 writes them. Nodes and sites of later releases receive them in an upgrade, so these texts never change.
 */
import * as Schema from "effect/Schema"
import { expect, it } from "vitest"
import { JobReport, SourceJob } from "../../src/metadata/SourceJob.js"
import { CarriedPeers, CarriedSession } from "../../src/rpc/Handover.js"

const position = `{"offset":9,"startOffset":1,"logId":"7","run":"ab","checksumsFrom":2,"earlier":[{"logId":"6","until":4}],
  "last":{"offset":8,"checksum":3},"isInitial":false,"historyId":5,"passedOnIn":"h"}`

it.each<readonly [string, Schema.Codec<unknown, unknown>, string]>([
  [
    "the peers of a shard group",
    CarriedPeers,
    `{"lineage":"l","inboxes":[{"groupId":2,"start":"s","live":3,"failed":1,"firstEnds":[["default",{"log":"n","ends":[4]}]]}]}`
  ],
  [
    "an MQTT session",
    CarriedSession,
    `{"clientId":"c","connection":1,"connectedAtMs":2,"address":"127.0.0.1:3","receiveMaximum":10,"resting":["a/#"],
      "waiting":[{"batch":"AA==","qos":1,"retain":false,"subscriptionIds":[4]}],
      "clean":{"header":"AQ==","subscriptions":[["b","Ag=="]],"progress":"Aw=="}}`
  ],
  ["the job of a mirror's source", SourceJob, `{"sourceTopicId":"t","positions":[${position}],"askedAtVersion":12}`],
  [
    "the report of a job",
    JobReport,
    `{"id":"0123456789abcdef","title":"connector lake","topic":"t","positions":[${position}],"mayRepeat":true,"outputs":["*"],
      "isInbound":false,"isStandby":false,"busyMs":1.5,"caution":"c"}`
  ]
])("reads and writes every field of %s", (_, schema, text) => {
  expect(Schema.encodeSync(schema)(Schema.decodeUnknownSync(schema)(JSON.parse(text)))).toEqual(JSON.parse(text))
})
