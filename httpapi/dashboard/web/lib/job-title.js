// The name under which a job is shown. It matches Job.Title in internal/model/job.go.

export const genericType = /^(exec|http|file\.(info|list|get|put|delete)|agent\.update|service\..*)$/;

/** @param {{type: string, schedule?: string, workflow?: string, run_step?: {step: string}}} job */
export function jobTitle({ type, schedule, workflow, run_step }) {
  if (!genericType.test(type)) return type;
  return workflow && run_step ? `${workflow}/${run_step.step}` : (schedule ?? type);
}
