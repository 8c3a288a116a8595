/**
 * The question before something is lost. There is one for the whole page, so that it stays when the list behind it changes.
 */
import { consentAdvice, consentRequired } from "@effectmq/schemas/admin/AdminError"
import type { Consent } from "@effectmq/schemas/admin/Queries"
import { signal } from "@preact/signals"
import type { ComponentChildren } from "preact"
import { useEffect, useRef, useState } from "preact/hooks"
import { call, Refused } from "./api.js"
import { useMayChange } from "./rights.js"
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

export const Asked = () => {
  const dialog = useRef<HTMLDialogElement>(null)
  const [problem, setProblem] = useState<string>()
  const [isBusy, setBusy] = useState(false)
  const now = asked.value
  useEffect(() => {
    setProblem(undefined)
    if (now === undefined) dialog.current?.close()
    else if (dialog.current?.open === false) dialog.current.showModal()
    // A repeated key press must not answer a second question.
    else dialog.current?.querySelector<HTMLElement>("[autofocus]")?.focus()
  }, [now])
  const close = (isDone = false) => {
    asked.value?.answer(isDone)
    asked.value = undefined
  }
  const go = async (question: Question) => {
    setBusy(true)
    try {
      await question.act({})
      close(true)
      question.done?.()
    } catch (error) {
      const second = consentQuestion(question, error)
      if (second !== undefined && asked.value === question) asked.value = { ...second, answer: asked.value.answer }
      else setProblem(error instanceof Error ? error.message : String(error))
    }
    setBusy(false)
  }
  return (
    <dialog ref={dialog} aria-labelledby="question" onClose={() => close()}>
      {now === undefined ? null : (
        <>
          <p id="question">{now.question}</p>
          {now.details}
          <Problem of={problem} />
          <div class="row end">
            <button type="button" autofocus onClick={() => close()}>
              Cancel
            </button>
            <button type="button" class="danger" disabled={isBusy} onClick={() => void go(now)}>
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

/** A button that deletes a resource of the admin API after a question. */
export const Delete = ({ path, ...rest }: Omit<Question, "label" | "act"> & { readonly path: ReadonlyArray<string> }) => (
  <Act {...rest} label="Delete" act={(query) => call(path, { method: "DELETE", query })} />
)
