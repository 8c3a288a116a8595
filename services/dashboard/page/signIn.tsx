/**
 * Signing in and out.
 */
import type { Caller, SignedIn } from "@effectmq/schemas/admin/SignIn"
import { useEffect, useState } from "preact/hooks"
import { address, inTenant, replaceAddress } from "./address.js"
import { call, keepToken, signInWanted, token } from "./api.js"
import { caller, Needs } from "./rights.js"
import { beginSignOn, signOnProblem } from "./signOn.js"
import { date } from "./text.js"
import { Form, InputField, Problem } from "./ui.js"

const callerRefreshMs = 4000

const refreshCaller = async (): Promise<void> => {
  const asked = token.peek()
  // The stream of the page reports a broker that does not answer.
  const answer = await call<Caller>(["sign-in"]).catch(() => undefined)
  if (answer === undefined || asked !== token.peek()) return
  if (answer.tenant !== undefined && address.peek().tenant === undefined) replaceAddress(inTenant(answer.tenant))
  if (JSON.stringify(answer) !== JSON.stringify(caller.peek())) caller.value = answer
}

/** Asks who is signed in, and keeps asking, because the role can change while the page is open. */
export const useCaller = (): Caller | undefined => {
  useEffect(() => {
    caller.value = undefined
    if (signInWanted.value) return
    void refreshCaller()
    const timer = setInterval(() => document.hidden || void refreshCaller(), callerRefreshMs)
    return () => clearInterval(timer)
  }, [token.value, signInWanted.value])
  return caller.value
}

const signIn = async (body: object): Promise<void> => {
  const answer = await call<SignedIn>(["sign-in"], { method: "POST", body })
  keepToken(answer.token)
  signInWanted.value = false
}

export const signOut = async (): Promise<void> => {
  await call(["sign-in"], { method: "DELETE" }).catch(() => undefined)
  keepToken("")
  signInWanted.value = true
}

const SignOn = () => {
  const [isOffered, setOffered] = useState(false)
  useEffect(() => {
    call<{ readonly isOffered: boolean }>(["sign-in", "oidc"]).then(
      (answer) => setOffered(answer.isOffered),
      () => setOffered(false)
    )
  }, [])
  return !isOffered ? null : (
    <>
      <section class="card" aria-label="Single sign-on">
        <Form label="Use single sign-on" send={beginSignOn}>
          <Problem of={signOnProblem.value} />
        </Form>
      </section>
      <p class="quiet">or with a name and password:</p>
    </>
  )
}

export const SignIn = () => (
  <main class="alone">
    <h1>EffectMQ</h1>
    <Needs by="anybody">
      <SignOn />
      <section class="card" aria-label="Sign in as a user">
        <Form label="Sign in" send={(field) => signIn({ user: field("user"), password: field("password") })}>
          <InputField label="User" name="user" autocomplete="username" required />
          <InputField label="Password" name="password" type="password" autocomplete="current-password" required />
        </Form>
      </section>
      <p class="quiet">or with the admin token:</p>
      <section class="card" aria-label="Sign in with the admin token">
        <Form label="Use token" send={(field) => signIn({ token: field("token") })}>
          <InputField label="Admin token" name="token" type="password" autocomplete="off" required />
        </Form>
      </section>
    </Needs>
  </main>
)

/** Who looks, where that is a person who signed in. */
export const SignedInAs = ({ caller }: { readonly caller: Caller | undefined }) =>
  token.value === "" || caller === undefined ? null : (
    <div class="caller">
      <span class="quiet" title={`until ${date(caller.endsAtMs)}`}>
        {caller.user === null ? "" : `${caller.user}, `}
        {caller.role}
        {caller.tenant === undefined ? "" : ` of ${caller.tenant}`}
      </span>
      <button type="button" class="small" onClick={() => void signOut()}>
        Sign out
      </button>
    </div>
  )
