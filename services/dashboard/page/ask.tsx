/**
 * The question before something is lost. There is one for the whole page, so that it stays when the list behind it changes.
 */
import { consentAdvice, consentRequired } from "@effectmq/schemas/admin/AdminError"
import type { Consent } from "@effectmq/schemas/admin/Queries"
import { signal } from "@preact/signals"
import type { ComponentChildren } from "preact"
import { useEffect, useRef } from "preact/hooks"
import { useAction } from "./action.js"
import { pageKey } from "./address.js"
import { call, type Query, Refused } from "./api.js"
import { useMayChange } from "./rights.js"
import { short } from "./text.js"
import { Problem } from "./ui.js"

export interface Question {
  /** Of the button that does it. */
  readonly label: string
  /** Names what is lost. */
  readonly question: string
  readonly details?: ComponentChildren
  /** Passes `consent` as its query if the broker may ask for consent to a loss. */
  readonly act: (consent: Consent) => Promise<unknown>
  readonly done?: (() => void) | undefined
}

/** The second question, if the broker has refused the action until the user accepts a loss. */
const consentQuestion = ({ act, done, label }: Omit<Question, "question">, error: unknown): Question | undefined =>
  error instanceof Refused && error.error === consentRequired
    ? { label: `${label} anyway`, question: error.message.replace(consentAdvice, ""), act: () => act({ loss: "accept" }), done }
    : undefined

const asked = signal<(Question & { readonly answer: (isDone: boolean) => void }) | undefined>(undefined)

const close = (isDone = false): void => {
  asked.peek()?.answer(isDone)
  asked.value = undefined
}

// A question belongs to the page that asked it. On another page, its action could reach another tenant.
pageKey.subscribe(() => close())

/** Resolves to true once the action has succeeded, and to false if the user cancels. */
export const ask = (question: Question): Promise<boolean> =>
  new Promise((answer) => {
    asked.value?.answer(false)
    asked.value = { ...question, answer }
  })

/** Asks only if there is a question. Otherwise it acts at once. */
export const askIfNeeded = async ({
  question,
  ...rest
}: Omit<Question, "question"> & { readonly question: string | undefined }) => {
  if (question !== undefined) return ask({ question, ...rest })
  try {
    await rest.act({})
  } catch (error) {
    const second = consentQuestion(rest, error)
    if (second === undefined) throw error
    return ask(second)
  }
  rest.done?.()
  return true
}

/** `tenant`: the tenant that the action applies to, if it needs to be named. */
export const Asked = ({ tenant }: { readonly tenant: string | undefined }) => {
  const dialog = useRef<HTMLDialogElement>(null)
  const { button, clear, problem, run } = useAction()
  const now = asked.value
  useEffect(() => {
    clear()
    if (now === undefined) dialog.current?.close()
    else if (dialog.current?.open === false) dialog.current.showModal()
    // A repeated key press must not answer a second question.
    else dialog.current?.querySelector<HTMLElement>("[autofocus]")?.focus()
  }, [now])
  const go = async (question: Question) => {
    const askedOn = pageKey.peek()
    try {
      await question.act({})
    } catch (error) {
      const second = consentQuestion(question, error)
      if (second === undefined || asked.value !== question) throw error
      asked.value = { ...second, answer: asked.value.answer }
      return
    }
    if (asked.value === question) close(true)
    if (askedOn === pageKey.peek()) question.done?.()
  }
  return (
    <dialog ref={dialog} aria-labelledby="question" onClose={({ currentTarget }) => currentTarget.open || close()}>
      {now === undefined ? null : (
        <>
          <div id="question">
            <p>{now.question}</p>
            {tenant === undefined ? null : (
              <p>
                Tenant: <strong>{short(tenant)}</strong>
              </p>
            )}
          </div>
          {now.details}
          <Problem of={problem} />
          <div class="row end">
            <button type="button" autofocus onClickCapture={button.onClickCapture} onClick={() => close()}>
              {now.question.startsWith("Cancel ") ? "Keep" : "Cancel"}
            </button>
            <button type="button" class="danger" {...button} onClick={() => void run(() => go(now))}>
              {now.label}
            </button>
          </div>
        </>
      )}
    </dialog>
  )
}

/** A button that does something for good: it asks first. */
export const Act = (question: Question) =>
  useMayChange() ? (
    <button type="button" class="small" onClick={() => void ask(question)}>
      {question.label}
    </button>
  ) : null

/** A button whose action needs no question, or has to ask the broker before it can word one. */
export const Button = ({ label, act }: { readonly label: string; readonly act: () => Promise<unknown> }) => {
  const { button, problem, run } = useAction()
  return useMayChange() ? (
    <>
      <button type="button" class="small" {...button} onClick={() => void run(act)}>
        {label}
      </button>
      <Problem of={problem} />
    </>
  ) : null
}

interface DeleteProps extends Omit<Question, "label" | "act"> {
  readonly path: ReadonlyArray<string>
  /** For example the count that the question names, which the broker then checks. */
  readonly query?: Query
}

/** A button that deletes a resource of the admin API after a question. */
export const Delete = ({ path, query, ...rest }: DeleteProps) => (
  <Act {...rest} label="Delete" act={(consent) => call(path, { method: "DELETE", query: { ...query, ...consent } })} />
)
