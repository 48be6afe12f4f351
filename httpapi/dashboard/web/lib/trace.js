/**
 * Returns the trace ID of a job or run for display, or "" if it has none.
 * @param {string | undefined} traceparent
 */
export function describeTrace(traceparent) {
  const [, id, flags] = /^[0-9a-f]{2}-([0-9a-f]{32})-[0-9a-f]{16}-([0-9a-f]{2})$/.exec(traceparent ?? "") ?? [];
  if (!id || !flags) return "";
  return parseInt(flags, 16) & 1 ? id : `${id} (not sampled)`;
}
