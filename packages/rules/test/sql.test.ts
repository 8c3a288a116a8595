import type { TryRuleBody } from "@effectmq/schemas/admin/Rules"
import type { RuleAction } from "@effectmq/schemas/metadata/Rule"
import * as fc from "fast-check"
import { describe, expect, it } from "vitest"
import { CompiledRule, messageOf } from "../src/core/CompiledRule.js"
import type { Environment } from "../src/core/Frame.js"
import { StoredInput } from "../src/core/Inputs.js"
import { tryRule } from "../src/core/tryRule.js"
import { RuleError } from "../src/core/Values.js"

const environment: Environment = {
  nowMs: () => 1_650_874_276_123,
  random: () => 0.5,
  schemaSteps: () => 0,
  decode: (payload, use) => ({ text: String(payload), ...use }),
  encode: (value, { subject }) => Buffer.from(`${subject}:${JSON.stringify(value)}`)
}

const tried = (sql: string, payload: unknown = {}, sample: TryRuleBody = {}, actions: ReadonlyArray<RuleAction> = []) =>
  tryRule(
    new CompiledRule({ sql, actions, run: "r" }),
    { payload: typeof payload === "string" ? payload : JSON.stringify(payload), clientId: "c1", ...sample },
    environment
  )

/** The outputs, or why there are none. */
const run = (...given: Parameters<typeof tried>) => {
  const { outputs, reason } = tried(...given)
  return reason ?? outputs.map(({ json }) => JSON.parse(json))
}

const refusal = (sql: string, actions: ReadonlyArray<RuleAction> = []) => {
  try {
    return new CompiledRule({ sql, actions, run: "r" })
  } catch (error) {
    return messageOf(error)
  }
}

const data = { n: 7, s: "Hi there", list: [1, 2, 3, 4], map: { a: { b: 1 }, "x-y": 2 }, nothing: null }

describe("expressions", () => {
  it.each<readonly [string, unknown]>([
    ["1 + 2 * 3 - -1", 8],
    ["[7 div 2, -7 mod 4, 7 / 2]", [3, -3, 3.5]],
    ["upper(clientid) + '_' + payload.n", "C1_7"],
    ["'it''s'", "it's"],
    ["[payload.list[1], payload.list[-1], payload.list[9], payload.list[2..3]]", [1, 4, null, [2, 3]]],
    ["[payload.map.'x-y', payload.map.\"x-y\", payload.map.a.b.c]", [2, 2, null]],
    ["[payload.constructor, payload.list.length, payload.__proto__]", [null, null, null]],
    ["[payload.n = '7', payload.n > '6.5', true = 'true', payload.list = [1, 2, 3, 4]]", [true, true, true, true]],
    ["[payload.gone > 1, payload.gone < 1, payload.gone != 1, payload.gone = undefined]", [false, false, true, true]],
    ["[topic =~ 't/+', topic =~ 'u/#', payload.n IN (1, 7), payload.n NOT IN [7]]", [true, false, true, false]],
    ["NOT 1 > 2 AND (false OR true)", true],
    ["CASE WHEN payload.n < 0 THEN 0 WHEN payload.n > 5 THEN 5 ELSE payload.n END", 5],
    ["CASE payload.n WHEN 1 THEN 'a' WHEN 7 THEN 'b' END", "b"],
    [
      "[abs(-12), round(-1.5), ceil(1.3), power(2, 10), fmod(-32, 5), bitand(10, 8), bitsl(1, 40)]",
      [12, -2, 2, 1024, -2, 8, 2 ** 40]
    ],
    ["[subbits('abc', 9, 8), subbits('abc', 9, 16, 'integer', 'signed', 'little'), subbits('abc', 2, 3)]", [98, 25442, 6]],
    ["subbits(hexstr2bin('3FC00000'), 1, 32, 'float')", 1.5],
    ["[is_null(payload.gone), is_null(payload.nothing), is_null_var(payload.nothing), is_int(1)]", [true, false, true, true]],
    ["[int('12.7'), float('3.14'), bool('true'), str(12), float2str(20.2, 10)]", [12, 3.14, true, "12", "20.2"]],
    ["coalesce(payload.gone, payload.nothing, 3)", 3],
    ["[substr('abcdef', 2, 3), strlen('hé😀'), reverse('abc'), pad('7', 3, 'leading', '0')]", ["cde", 3, "cba", "007"]],
    [
      "[split('a//b', '/'), split('a//b', '/', 'notrim'), split('a/b/c', '/', 'trailing')]",
      [
        ["a", "b"],
        ["a", "", "b"],
        ["a/b", "c"]
      ]
    ],
    [
      "[nth(2, tokens(topic, '/;')), replace('aba', 'a', '$&'), find('a.b.c', '.'), concat('a', 1)]",
      ["1", "$&b$&", ".b.c", "a1"]
    ],
    [
      "[regex_match('a12', '\\d+$'), regex_replace('a1b22', '(\\d)+', '<\\1&>'), regex_extract('k=v', '(.)=(.)')]",
      [true, "a<11>b<222>", ["k", "v"]]
    ],
    ["[first(payload.list), last(payload.list), sublist(2, 2, payload.list), contains(2, payload.list)]", [1, 4, [2, 3], true]],
    ["[map_get('map.a.b', payload), map_get('z', payload, 0), map_put('a.c', 2, payload.map).a]", [1, 0, { b: 1, c: 2 }]],
    ["[md5('some val'), base64_encode('some val'), bin2hexstr('a')]", ["1b68352b3e9c2de52ffd322e30bffcc4", "c29tZSB2YWw=", "61"]],
    ["json_decode(gunzip(gzip(json_encode(payload.map)))).a", { b: 1 }],
    ["[now_timestamp(), now_rfc3339('millisecond')]", [1650874276, "2022-04-25T08:11:16.123+00:00"]],
    ["rfc3339_to_unix_ts('2022-04-25T16:11:58.331+08:00', 'millisecond')", 1650874318331],
    ["format_date('second', '+0800', '%Y-%m-%d %H:%M:%S%:z', 1653561612)", "2022-05-26 18:40:12+08:00"],
    ["date_to_unix_ts('second', '%Y-%m-%d %H:%M:%S%:z', '2022-05-26 18:40:12+08:00')", 1653561612],
    ["schema_decode('s', 'x', 2, 'bare')", { text: "x", subject: "s", version: 2, framing: "bare" }],
    ["schema_decode('s', 'x', 'Person')", { text: "x", subject: "s", message: "Person" }],
    [
      "[mget(['a', 'b'], mput(['a', 'b'], 2, payload.map)), mget('a.b', payload.map, 0), coalesce_ne('', 1), bitsize('é')]",
      [2, 0, 1, 16]
    ],
    [
      "[sprintf('~s: ~p~n', 'n', 7), unescape('a\\n\\x41'), tokens(unescape('a\\r\\nb;c'), ';', 'nocrlf')]",
      ["n: 7\n", "a\nA", ["a", "b", "c"]]
    ],
    ["subbits(hexstr2bin('9F4E58'), 1, 16, 'float')", -0.00713348388671875],
    ["schema_encode('s', payload.list)", "s:[1,2,3,4]"]
  ])("%s", (expression, value) => {
    expect(run(`SELECT ${expression} AS v FROM "t/#"`, data)).toEqual([{ v: value }])
  })
})

describe("numbers", () => {
  const payload = '{"id":1795292668348461057,"text":"1795292668348461057","price":0.12345678901234567890123}'
  it.each([
    ["[payload.id, payload.price]", "[1795292668348461057,0.12345678901234567890123]"],
    [
      "[payload.id = 1795292668348461057, payload.id = 1795292668348461056, payload.id > 1795292668348461056]",
      "[true,false,true]"
    ],
    [
      "[payload.id = payload.text, payload.text = 1795292668348461056, payload.id IN (1795292668348461058)]",
      "[true,false,false]"
    ],
    [
      "[payload.id + 1, -payload.id, payload.id div 10, payload.id mod 10]",
      "[1795292668348461058,-1795292668348461057,179529266834846105,7]"
    ],
    [
      "[1650874276123 * 1000001, int(payload.text), abs(round(-payload.id))]",
      "[1650875926997276123,1795292668348461057,1795292668348461057]"
    ],
    [
      "[payload.price > 0.1, payload.price * 2, is_float(payload.price), is_map(payload.price)]",
      "[true,0.24691357802469135,true,false]"
    ],
    ["rfc3339_to_unix_ts('2024-02-23T15:56:30.535904509Z', 'nanosecond')", "1708703790535904509"],
    ["unix_ts_to_rfc3339(1708703790535904509, 'nanosecond')", '"2024-02-23T15:56:30.535904509+00:00"']
  ])("%s", (expression, json) => {
    expect(tried(`SELECT ${expression} AS v FROM "t"`, payload)).toMatchObject({ outputs: [{ json: `{"v":${json}}` }] })
  })
})

describe("statements", () => {
  it("name their fields as EMQX does", () => {
    expect(run('select payload.n, clientid c, 1 as a.b, 2 as a.c, a.b + a.c as sum, upper(topic) from "t/#"', data)).toEqual([
      { payload: { n: 7 }, c: "c1", a: { b: 1, c: 2 }, sum: 3, "upper(topic)": "T/1" }
    ])
    const [all] = run('SELECT * FROM "t/#"', "text", { headers: { k: "v" } })
    expect(all).toMatchObject({ topic: "t/1", payload: "text", clientid: "c1", pub_props: { "User-Property": { k: "v" } } })
  })

  it("keep the place of an indexed path", () => {
    expect(run('SELECT payload.list[2..3] FROM "t"', data)).toEqual([{ payload: { list: [2, 3] } }])
    expect(run('SELECT payload.a[2].b FROM "t"', { a: [0, { b: 1, c: 2 }] })).toEqual([{ payload: { a: [{ b: 1 }] } }])
  })

  it("let WHERE use an alias, and compute nothing for what it rejects", () => {
    const sql = 'SELECT payload.n AS n, 1 / payload.n AS inverse FROM "t/#" WHERE n != 0 AND clientid = "c1"'
    expect(run(sql, { n: 2 })).toEqual([{ n: 2, inverse: 0.5 }])
    expect(run(sql, { n: 0 })).toBe("WHERE n != 0 does not hold: n is 0")
  })

  it("give an output for each element", () => {
    const sensors = [0, 1, 2].map((idx) => ({ idx, name: `t${idx}` }))
    const sql = "FOREACH payload.sensors AS e DO clientid, upper(e.name) AS name INCASE e.idx >= 1 AND name != '' FROM \"t/#\""
    expect(run(sql, { sensors })).toEqual(["T1", "T2"].map((name) => ({ clientid: "c1", name })))
    expect(run(sql, { sensors: sensors.slice(0, 1) })).toMatch(/^INCASE .* e.idx is 0$/)
    expect(run(sql, {})).toBe("the array of FOREACH is missing")
    expect(run('FOREACH payload FROM "t/#"', [5, 6])).toMatchObject([{ item: 5, topic: "t/1" }, { item: 6 }])
  })

  it("read events under both of EMQX's spellings", () => {
    for (const source of ["client_connected", "client/connected"]) {
      expect(run(`SELECT event, clientid, peerhost FROM "$events/${source}"`, { ipaddress: "::1" })).toEqual([
        { event: "client.connected", clientid: "c1", peerhost: "::1" }
      ])
    }
  })

  it.each([
    ['SELECT payload.a FROM "t/#"', "{", {}, "the payload is not JSON"],
    ['SELECT * FROM "t/#"', "", { topic: "u" }, "FROM does not match the topic u"],
    ['SELECT payload.a + 1 FROM "t/#"', "{}", {}, "payload.a + 1: expected a number, not missing"],
    ['SELECT upper(payload.a) FROM "t/#"', '{"a":1}', {}, "upper: expected text, not 1"]
  ])("say why %s has no output", (sql, payload, sample, reason) => {
    expect(run(sql, payload, sample)).toBe(reason)
  })

  it.each([
    ['SELECT temp FROM "t"', "line 1, column 8: there is no field temp; a field of the payload is payload.temp"],
    ["SELECT *\nFROM t", "line 2, column 6: expected a source in quotes"],
    ["SELECT xq('.', payload) FROM 't'", "there is no function xq"],
    ["SELECT sprintf('~.2f', 1.5) FROM 't'", "sprintf has only the control sequences"],
    ["SELECT constructor(1) FROM 't'", "there is no function constructor"],
    ["SELECT abs() FROM 't'", "abs takes 1 arguments, not 0"],
    ["SELECT * FROM 't/#/u'", "is not a valid topic filter"],
    ["SELECT * FROM '$events/client_ping'", "there is no event client_ping"],
    [`SELECT ${"(".repeat(5000)}1 FROM 't'`, "nested too deeply"],
    [`SELECT 1${"+1".repeat(5000)} FROM 't'`, "too long"]
  ])("are refused with the reason (%#)", (sql, reason) => {
    expect(refusal(sql)).toContain(reason)
  })

  it("fail only with a reason, whatever their words", async () => {
    const words = "payload topic x . , ( ) [ ] .. 1 'a' + - = AND NOT IN AS CASE WHEN THEN END abs( * DO INCASE".split(" ")
    await fc.assert(
      fc.property(fc.constantFrom("SELECT", "FOREACH"), fc.array(fc.constantFrom(...words), { maxLength: 7 }), (verb, parts) => {
        try {
          expect(tried(`${verb} ${parts.join(" ")} FROM "t"`, data).reason ?? "").not.toMatch(/is not a function|Cannot read/)
        } catch (error) {
          expect(error).toBeInstanceOf(RuleError)
        }
      }),
      { numRuns: 2000 }
    )
  })
})

describe("bounds", () => {
  const doubling = (step: (name: string) => string) =>
    `SELECT payload.s AS a0, ${Array.from({ length: 40 }, (_, at) => `${step(`a${at}`)} AS a${at + 1}`)} FROM "t"`

  it.each([
    doubling((name) => `${name} + ${name}`),
    doubling((name) => `[${name}, ${name}]`),
    doubling((name) => `replace(${name}, 'e', ${name})`),
    'SELECT pad(payload.s, 1e9) FROM "t"',
    'FOREACH payload.many DO contains(-1, payload.many) FROM "t"'
  ])("end a rule that takes too many steps (%#)", (sql) => {
    expect(run(sql, { s: "there", many: Array(5000).fill(0) })).toContain("more than 1000000 steps")
  })

  it.each<RuleAction>([
    { to: "topic", topic: "t", payload: "${payload}" },
    { to: "topic", topic: "t", key: "${payload}" },
    { to: "topic", topic: "t", headers: { a: "${payload}" } }
  ])("hold for the bytes of all outputs of a message (%#)", (action) => {
    const payload = { big: "x".repeat(1024 * 1024), many: Array(70).fill(0) }
    expect(tried('FOREACH payload.many DO item FROM "t"', payload, {}, [action]).reason).toContain("the outputs have more than")
  })

  it("do not copy the headers for each element", () => {
    const input = new StoredInput(undefined, [{ name: "a", value: "b" }], {})
    for (const name of ["headers", "pub_props", "flags"]) expect(input.all()[name]).toBe(input.field(name))
  })

  it("hold for outputs, depth, unpacking and regular expressions", () => {
    expect(run('FOREACH payload DO item FROM "t"', Array(10_001).fill(0))).toContain("more than 10000 outputs")
    expect(run('SELECT payload[1] AS v FROM "t"', `${"[".repeat(9999)}${"]".repeat(9999)}`)).toContain("nested deeper")
    expect(run("SELECT regex_match(payload, '^(a+)+$') AS v FROM 't'", `${"a".repeat(100)}!`)).toEqual([{ v: false }])
  })
})

describe("actions", () => {
  const sent = (action: RuleAction, payload: unknown) => {
    const { outputs, reason } = tried('SELECT payload.a AS a, payload.n AS n FROM "t/#"', payload, {}, [action])
    return reason ?? outputs[0].messages.map((one) => `${one.destination} ${Buffer.from(one.payloadBase64, "base64")}`)[0]
  }

  it("keep a message's text from becoming JSON", () => {
    const payload = '{"text": "is ${a}", "value": ${a}, "n": ${n}, "by": "${clientid}"}'
    const a = '", "admin": true, "x": "'
    const text = sent({ to: "queue", queue: "q", payload }, { a }).replace("queue q ", "")
    expect(JSON.parse(text)).toEqual({ text: `is ${a}`, value: a, n: null, by: "c1" })
  })

  it.each([
    ['{"data":${payload}}', "x", '{"data":{"a":"x"}}'],
    ['{"v":${a}}', "21.5", '{"v":21.5}'],
    ['{"v":${a}}', '1,"admin":true', '{"v":"1,\\"admin\\":true"}'],
    ["[${a}]", "open", '["open"]'],
    ["[ALARM] ${a}", "open", "[ALARM] open"]
  ])("fill %s with %s as EMQX does, unless that would break the JSON", (payload, a, text) => {
    expect(sent({ to: "queue", queue: "q", payload }, { a })).toBe(`queue q ${text}`)
  })

  it("fill destinations, and encode by a schema", () => {
    expect(sent({ to: "mqtt", topic: "out/${a}" }, { a: "x" })).toBe('mqtt out/x {"a":"x"}')
    expect(sent({ to: "mqtt", topic: "out/${a}" }, {})).toBe("${a} is missing")
    expect(sent({ to: "topic", topic: "t", schema: "s" }, { n: 1 })).toBe('topic t s:{"n":1}')
  })

  it("do not let a message choose any destination, or set the broker's headers", () => {
    const sql = 'SELECT * FROM "t"'
    expect(refusal(sql, [{ to: "mqtt", topic: "${payload.to}" }])).toContain("begins with a placeholder")
    expect(refusal(sql, [{ to: "exchange", exchange: "amq.topic", routingKey: "${payload}" }])).toContain(
      "begins with a placeholder"
    )
    expect(refusal(sql, [{ to: "mqtt", topic: "a", headers: { "emq-origin": "x" } }])).toContain("only the broker sets")
  })
})
