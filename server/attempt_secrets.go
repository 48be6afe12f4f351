package server

import (
	"context"
	"errors"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// attemptCatchUpTimeout limits how long an agent's messages wait for this node to apply their dispatch.
const attemptCatchUpTimeout = 3 * time.Second

// attemptSecrets implements agentconn.Config.AttemptSecrets. The cluster keeps only the current value
// of a secret, so the values are unknown if one was set after the dispatch.
func (s *Server) attemptSecrets(
	ctx context.Context, namespace string, id job.ID, fence job.Fence,
) (jobType string, values map[string]string, err error) {
	j, err := s.stateMachine.Job(ctx, id)
	mayLag := err != nil || j.Fence < fence
	if mayLag && s.usesSecrets() {
		timeoutCtx, cancel := context.WithTimeout(ctx, attemptCatchUpTimeout)
		defer cancel()
		if _, err := s.raftNode.ReadIndex(timeoutCtx); err != nil {
			return "", nil, err
		}
		j, err = s.stateMachine.Job(ctx, id)
	}

	switch {
	case err != nil && !errors.Is(err, job.ErrJobNotFound):
		return "", nil, err
	case err != nil || j.Namespace != namespace || len(j.Secrets) == 0:
		return "", nil, nil // there is nothing to mask, and the leader discards the messages for an unknown job
	}

	attemptIndex := j.AttemptIndex(fence)
	values, err = s.secrets.Keys.Values(s.stateMachine, namespace, j.Secrets...)
	if attemptIndex < 0 || err != nil {
		return "", nil, agentconn.ErrSecretsUnknown
	}

	for _, name := range j.Secrets {
		secret := s.stateMachine.Secret(model.KeyOf(namespace, name))
		if secret == nil || secret.UpdatedAt > j.Attempts[attemptIndex].DispatchedAt {
			return "", nil, agentconn.ErrSecretsUnknown
		}
	}
	return j.Type, values, nil
}

func (s *Server) usesSecrets() bool {
	return s.secrets.Keys != nil || len(s.stateMachine.Secrets()) > 0
}
