package fsm

import (
	"bytes"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// secretApplier owns the encrypted secrets.
type secretApplier struct {
	*entryContext
	rows table[model.Secret]
}

func (a *secretApplier) commands() []commandHandler {
	return []commandHandler{
		withResult(a.setSecret),
		noResult(a.deleteSecret),
		noResult(a.reencryptSecret),
	}
}

func (a *secretApplier) setSecret(c *command.SetSecret, r *command.Result) *job.Error {
	next := &model.Secret{Namespace: a.namespace, Name: c.Name, KeyID: c.KeyID, Ciphertext: c.Ciphertext, UpdatedAt: a.now, UpdatedBy: a.actor}
	old := a.rows.Row(next.Key())
	r.Existing = old != nil
	if old == nil && countInNamespace(a.rows, a.namespace) >= job.MaxSecretsPerNamespace {
		return errTooMany("secret", job.MaxSecretsPerNamespace)
	}
	if old != nil && bytes.Equal(old.Ciphertext, c.Ciphertext) {
		return nil // a new UpdatedAt would make nodes withhold the output of running attempts
	}
	a.rows.Put(next.Key(), next)
	return nil
}

func (a *secretApplier) deleteSecret(c *command.DeleteSecret) *job.Error {
	key := a.namespacedKey(c.Name)
	if a.rows.Row(key) == nil {
		return job.Errorf(job.NotFound, "secret_not_found", "secret %q not found", c.Name)
	}
	a.rows.Remove(key)
	return nil
}

func (a *secretApplier) reencryptSecret(c *command.ReencryptSecret) *job.Error {
	if old := a.rows.Row(model.KeyOf(c.Namespace, c.Name)); old != nil && bytes.Equal(old.Ciphertext, c.OldCiphertext) {
		next := new(*old)
		next.KeyID, next.Ciphertext = c.KeyID, c.Ciphertext
		a.rows.Put(next.Key(), next)
	}
	return nil
}
