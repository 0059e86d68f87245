/** Calls what the user of this package has given. What that throws is told as if nobody had called it, and stops nothing here. */
export function call(callback, ...values) {
  try {
    return callback?.(...values);
  } catch (error) {
    queueMicrotask(() => {
      throw error;
    });
    return undefined;
  }
}
