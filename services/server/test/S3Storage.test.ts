import { resolve, type Settings } from "@effectmq/schemas/config/Settings"
import * as Result from "effect/Result"
import { expect, it } from "vitest"
import { credentialsOf } from "../src/storage/S3Storage.js"

const settingsOf = (...flags: ReadonlyArray<string>): Settings => Result.getOrThrow(resolve({ flags })).settings
const environment = { AWS_ACCESS_KEY_ID: "a", AWS_SECRET_ACCESS_KEY: "b", AWS_SESSION_TOKEN: "c" }

it("keys for S3 come from the settings, a file, the machine where that was chosen, the environment, in this order", () => {
  const key = ["storage.s3.accessKeyId=id", "storage.s3.secretAccessKey=secret"]
  const file = "storage.s3.credentialsFile=/keys"
  const instance = "storage.s3.instanceUrl=http://127.0.0.1:1"
  expect(credentialsOf(settingsOf(...key, file, instance), environment)).toEqual({
    source: "keys",
    accessKeyId: "id",
    secretAccessKey: "secret"
  })
  expect(credentialsOf(settingsOf(file, instance), environment)).toEqual({ source: "file", path: "/keys", profile: "default" })
  expect(credentialsOf(settingsOf(instance), environment)).toEqual({ source: "instance", url: "http://127.0.0.1:1" })
  expect(credentialsOf(settingsOf(), environment)).toMatchObject({ source: "keys", accessKeyId: "a", sessionToken: "c" })
  expect(credentialsOf(settingsOf(), {})).toBeUndefined()
})

it("a web identity and then a container's credentials are chosen only by their variables, after all other sources", () => {
  const url = "http://127.0.0.1:1/keys"
  const container = { AWS_CONTAINER_CREDENTIALS_FULL_URI: url, AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: "/agent" }
  const identity = { AWS_ROLE_ARN: "role", AWS_WEB_IDENTITY_TOKEN_FILE: "/token", AWS_ENDPOINT_URL_STS: url }
  const chosen = (variables: Record<string, string>) => credentialsOf(settingsOf(), variables)
  expect(chosen({ ...container, ...identity, ...environment })).toMatchObject({ source: "keys" })
  expect(chosen({ ...container, ...identity })).toEqual({ source: "web-identity", url, tokenPath: "/token", roleArn: "role" })
  expect(chosen({ ...container, AWS_ROLE_ARN: "role" })).toEqual({ source: "container", url, tokenPath: "/agent" })
  expect(chosen({ AWS_REGION: "eu-central-1", AWS_CONTAINER_CREDENTIALS_FULL_URI: "" })).toBeUndefined()
})

it("settings of S3 that lack a half are refused", () => {
  const problemOf = (flag: string) =>
    Result.match(resolve({ flags: [flag] }), { onFailure: ({ message }) => message, onSuccess: () => "" })
  expect(problemOf("storage.s3.bucket=mine")).toContain("storage.s3.endpoint to be set as well")
  expect(problemOf("storage.s3.accessKeyId=id")).toContain("storage.s3.secretAccessKey")
})
