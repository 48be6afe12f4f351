package model

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestTextFilterFindsDisplayedError(t *testing.T) {
	j := &Job{Spec: &Spec{Type: "mail"}, Error: &job.Failure{Kind: "error", BaseKinds: []string{"RuntimeError"}, Message: "mailbox full"}}
	for text, want := range map[string]bool{"runtimeerror: mailbox full": true, "error: mail": true, "keyerror: mailbox full": false} {
		if got := jobContainsText(j, text); got != want {
			t.Errorf("jobContainsText(%q) = %t, want %t", text, got, want)
		}
	}
}
