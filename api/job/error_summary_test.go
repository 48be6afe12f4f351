package job

import "testing"

func TestFailureSummary(t *testing.T) {
	for want, f := range map[string]Failure{
		"KeyError: 'codec'":    {Kind: "KeyError", BaseKinds: []string{"LookupError"}, Message: "'codec'"},
		"TypeError: x is null": {Kind: "error", BaseKinds: []string{"TypeError", "Error"}, Message: "x is null"},
		"TimeoutError":         {Kind: "TimeoutError", Message: "TimeoutError"},
		"StopIteration":        {Kind: "StopIteration"},
		"no route":             {Kind: "error", BaseKinds: []string{"Error"}, Message: "no route"},
		"card declined":        {Kind: "error", BaseKinds: []string{"JobError", "Error"}, Message: "card declined"},
		"mailbox full":         {Kind: "smtp", Message: "mailbox full"},
		"disk full":            {Kind: "exit", Message: "disk full\ncopying\nexit status 1"},
	} {
		if got := f.Summary(); got != want {
			t.Errorf("%+v: got %q, want %q", f, got, want)
		}
	}
}
