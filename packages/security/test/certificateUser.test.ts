import { expect, it } from "vitest"
import { certificateUserOf } from "../src/authentication/certificateUser.js"

const certificate = {
  subject: "O=Shop\\, Inc.,OU=a + OU=b,CN=meter",
  alternativeNames: 'URI:"spiffe://shop/a\\u002c DNS:admin", IP Address:192.0.2.1, DNS:one.shop, DNS:two.shop, email:meter@shop'
}

it.each([
  ["common-name", "meter"],
  ["subject", "CN=meter,OU=b+OU=a,O=Shop\\, Inc."],
  ["dns", "one.shop"],
  ["email", "meter@shop"],
  ["uri", "spiffe://shop/a, DNS:admin"]
] as const)("takes the name from %s, and none from a certificate that lacks it", (source, name) => {
  expect(certificateUserOf({ certificate, certificateCommonName: "meter" }, source)).toBe(name)
  expect(certificateUserOf({ certificate: { subject: "" }, certificateCommonName: undefined }, source)).toBeUndefined()
})

it.each(["", "admin\u0000.shop", "x".repeat(257)])("takes %j for no name", (certificateCommonName) => {
  expect(certificateUserOf({ certificateCommonName }, "common-name")).toBeUndefined()
})
