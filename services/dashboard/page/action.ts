/**
 * Runs what the user has asked for exactly once, and keeps results only for as long as they are true.
 */
import { useRef, useState } from "preact/hooks"
import { changeCount } from "./api.js"

export const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error))

/** `run` ignores further calls while its action is running. `problem` is the failure of the last action. */
export const useAction = () => {
  const isRunning = useRef(false)
  const [state, setState] = useState<{ readonly isBusy?: boolean; readonly problem?: string }>({})
  const run = async (action: () => Promise<unknown>): Promise<void> => {
    if (isRunning.current) return
    isRunning.current = true
    setState({ isBusy: true })
    try {
      await action()
      setState({})
    } catch (error) {
      setState({ problem: messageOf(error) })
    } finally {
      isRunning.current = false
    }
  }
  return {
    run,
    problem: state.problem,
    clear: () => setState(({ isBusy = false }) => ({ isBusy })),
    /**
     * The attributes of the button that starts the action. A disabled button would lose the keyboard's focus.
     * The action may have ended before the second click of a double click, so that click is always dropped.
     */
    button: {
      "aria-disabled": state.isBusy === true,
      onClickCapture: (event: MouseEvent) => {
        if (event.detail < 2) return
        event.preventDefault()
        event.stopImmediatePropagation()
      }
    }
  }
}

/** Like `useState`, for the result of a check or an action. It is forgotten with the user's next change, which may have outdated it. */
export const useResult = <A>(): readonly [A | undefined, (result: A | undefined) => void] => {
  const [kept, keep] = useState<{ readonly result: A | undefined; readonly changeCount: number }>()
  return [
    kept?.changeCount === changeCount.value ? kept.result : undefined,
    (result) => keep({ result, changeCount: changeCount.peek() })
  ]
}
