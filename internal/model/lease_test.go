package model

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestAttemptLease(t *testing.T) {
	for name, c := range map[string]struct {
		spec        Spec
		grown, want job.Duration
	}{
		"default":          {},
		"explicit":         {spec: Spec{Lease: job.Second, InitialLease: job.Minute}, want: job.Second},
		"scheduled":        {spec: Spec{InitialLease: job.Minute}, want: job.Minute},
		"short timeout":    {spec: Spec{InitialLease: job.Minute, Timeout: job.Second}, want: job.Second},
		"command":          {spec: Spec{Type: CommandType, MaxAttempts: 1}, want: job.MaxAutomaticLease},
		"capped command":   {spec: Spec{Type: CommandType, MaxAttempts: 1, InitialLease: job.Minute}, want: job.Minute},
		"leased command":   {spec: Spec{Type: CommandType, MaxAttempts: 1, Lease: job.Second}, want: job.Second},
		"retried command":  {spec: Spec{Type: CommandType, MaxAttempts: 2}},
		"other job":        {spec: Spec{Type: "echo", MaxAttempts: 1}},
		"grown beyond all": {spec: Spec{InitialLease: job.Minute}, grown: 2 * job.Minute, want: 2 * job.Minute},
	} {
		j := Job{Spec: &c.spec, Attempts: []job.Attempt{{Lease: job.Hour}, {Lease: c.grown}}}
		if got := j.AttemptLease(); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
