package command

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

var (
	sampleRetention = &job.Retention{Completed: 1, Failed: 2, TimedOut: 3, Cancelled: 4, Expired: 5}

	_ = registerSamples(
		&SetJobType{
			Name: "email.send",
			Spec: job.TypeSpec{
				Description: "mail", Schema: job.JSON(`{"type":"object"}`), Retention: sampleRetention,
				Defaults: &job.Defaults{
					Queue: "mail", Priority: new(7), MaxAttempts: 3, Retry: &job.Retry{Backoff: job.BackoffFixed, Initial: 5}, Timeout: 6, Lease: 7, Tags: []string{"t"},
				},
				ErrorRules: []job.ErrorPolicy{{Match: "smtp*", Action: job.ErrorSnooze, Delay: 8}},
			},
			Precondition: Precondition{MustExist: true, ExpectedRev: 9},
		},
		&DeleteJobType{Name: "email.send", Precondition: Precondition{MustExist: true}},
		&SetDeclarations{
			Set: []model.Declaration{{Type: "email.send", Queue: "default", Options: &model.TaskOptions{
				Values: model.Template{Delay: job.Second}, Set: model.OptionDelay, NarrowsDisplacement: true,
			}}},
			Remove: []model.Declaration{{Type: "email.send", Queue: "old"}},
		},
		&SetCircuit{Name: "email.send", Open: true, Reason: "r"},
		&PauseJobType{Name: "email.send", Paused: true, Reason: "r", Until: 10, Precondition: Precondition{MustNotExist: true}},
		&PauseJob{Job: 11, Paused: true, Reason: "r", Until: 12, ExpectedRev: 13},
		&SetRetention{Precondition: Precondition{ExpectedRev: 1}, Queue: "mail", Retention: sampleRetention},
	)
)

func TestCondition(t *testing.T) {
	tests := []struct {
		name      string
		when      Precondition
		none, is7 bool
		is8       bool
	}{
		{"none", Precondition{}, true, true, true},
		{"must exist", Precondition{MustExist: true}, false, true, true},
		{"must not exist", Precondition{MustNotExist: true}, true, false, false},
		{"expected revision", Precondition{ExpectedRev: 7}, false, true, false},
	}
	for _, tt := range tests {
		if a, b, c := tt.when.Holds(0), tt.when.Holds(7), tt.when.Holds(8); a != tt.none || b != tt.is7 || c != tt.is8 {
			t.Errorf("%s: Holds(0) = %t, Holds(7) = %t, Holds(8) = %t", tt.name, a, b, c)
		}
	}
}
