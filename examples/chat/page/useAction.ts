import { useState } from "react";

/** Tracks what a button or a form has started. */
export function useAction() {
  const [state, setState] = useState<{ isPending?: boolean; error?: string }>({});
  async function run(action: () => Promise<unknown>) {
    setState({ isPending: true });
    try {
      await action();
      setState({});
    } catch (error) {
      setState({ error: error instanceof Error ? error.message : String(error) });
    }
  }
  return { ...state, run };
}
