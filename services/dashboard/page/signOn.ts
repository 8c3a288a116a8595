/**
 * Single sign-on: the page goes to the identity provider and comes back with a code, which the broker redeems.
 */
import type { SignedIn, SignOnBegun } from "@effectmq/schemas/admin/SignIn"
import { signal } from "@preact/signals"
import { replaceAddress } from "./address.js"
import { call, keepToken, signInWanted } from "./api.js"

const begunKey = "effectmq-sign-on"

const redirectUri = `${location.origin}/`

/** Why the last sign-on failed. */
export const signOnProblem = signal<string | undefined>(undefined)

export const beginSignOn = async (): Promise<void> => {
  const { url, ...begun } = await call<SignOnBegun>(["sign-in", "oidc"], { method: "POST", body: { redirectUri } })
  sessionStorage.setItem(begunKey, JSON.stringify({ ...begun, place: location.search + location.hash }))
  location.assign(url)
}

/** Only an answer to the sign-on that this tab has begun counts. */
export const finishSignOn = async (): Promise<void> => {
  const answer = new URLSearchParams(location.search)
  if (!answer.has("state")) return
  const { nonce, place = "", state, verifier } = JSON.parse(sessionStorage.getItem(begunKey) ?? "{}")
  sessionStorage.removeItem(begunKey)
  replaceAddress(`/${place}`)
  try {
    if (answer.get("state") !== state) throw new Error("this sign-in was not begun here: try again")
    const code = answer.get("code")
    if (code === null) throw new Error(`the identity provider refused: ${answer.get("error_description") ?? answer.get("error")}`)
    keepToken((await call<SignedIn>(["sign-in"], { method: "POST", body: { redirectUri, code, nonce, verifier } })).token)
  } catch (error) {
    signOnProblem.value = (error as Error).message
    signInWanted.value = true
  }
}
