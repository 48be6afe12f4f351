package scheduler

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// decryptSecretsOrFail returns the values for an attempt's dispatch. If a secret is unavailable, it
// ends the attempt and returns false. The job's retry policy then applies.
func (t *leaderTerm) decryptSecretsOrFail(att *attempt, row *model.Job, fx *deferredEffects) (map[string]string, bool) {
	if len(row.Secrets) == 0 {
		return nil, true
	}

	values, err := t.scheduler.cfg.SecretKeys.Values(t.scheduler.cfg.Machine, row.Namespace, row.Secrets...)
	switch {
	case err == nil:
		return values, true
	case att.phase.mayHaveReachedAgent(): // an earlier copy of the dispatch may be running
		t.finishAsLost(att, err.Error(), fx)
	default:
		failed := &wire.Result{
			Outcome: job.OutcomeFailed.String(),
			Error:   &wire.Failure{Kind: secret.ErrorKind, Message: err.Error()},
		}
		t.proposeFinish(att, t.outcomePolicy.decide(att, endingOf(failed)), fx, nil)
	}
	return nil, false
}
