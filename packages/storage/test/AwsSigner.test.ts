/**
 * botocore has computed the expected signatures. No request is sent.
 */
import { AwsSigner } from "@effectmq/storage/objectStores/s3/AwsSigner"
import { expect, it } from "vitest"

const credentials = { source: "keys", accessKeyId: "key", secretAccessKey: "secret", sessionToken: "to/ken+=" } as const
const signerFor = (service: string) =>
  new AwsSigner({ credentials, region: "eu-west-1", service, now: () => Date.UTC(2026, 0, 2, 3, 4, 5) })

it("signs a request whose path and query have encoded characters", async () => {
  const url = "http://127.0.0.1:1/iceberg/v1/arn%3Aaws%3As3tables%2Flake/namespaces/a%1Fb/tables?warehouse=a%3Ab%20c"
  const headers = await signerFor("s3tables").headers("POST", url, { "content-type": "application/json" }, Buffer.from("{}"))
  expect(headers["authorization"]).toContain("Signature=6fdd0c672fdeb4557669e72fee8b17e362702c60352942bfd403971fc5c87dc0")
})

it("puts a signature into a URL", async () => {
  const url = new URL(await signerFor("kafka-cluster").presign("http://127.0.0.1:1/?Action=kafka-cluster%3AConnect", 900))
  expect(url.searchParams.get("X-Amz-Signature")).toBe("9d86a6181c8729cc6d72c044f6e31faa79612fcc0c5987a757c2543bd62b17bd")
})
