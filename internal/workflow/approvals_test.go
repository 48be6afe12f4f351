package workflow_test

import "testing"

func TestApprovalTimeoutAppliesFormDefaults(t *testing.T) {
	for form, want := range map[string]string{
		``: `null`,
		`, form: {replicas: {type: integer, default: 3}}`:                       `{"replicas":3}`,
		`, form: {replicas: {type: integer, default: 3}, note: {type: string}}`: `{"replicas":3}`,
		`, form: {note: {type: string}}`:                                        `{}`,
	} {
		r, _ := runWithResults(t, `steps: [{approval: {timeout: 1m, on_timeout: approve`+form+`}}]`, nil)
		wantRunOutput(t, r, `{"by":[],"reason":"","form":`+want+`}`)
	}
}
