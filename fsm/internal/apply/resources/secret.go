package resources

import (
	"bytes"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// secretApplier owns the encrypted secrets.
type secretApplier struct {
	*entry.Context
	rows entry.Table[model.Secret]
}

func (a *secretApplier) commands() []entry.Handler {
	return []entry.Handler{
		entry.WithResult(a.setSecret),
		entry.NoResult(a.deleteSecret),
		entry.NoResult(a.reencryptSecret),
	}
}

func (a *secretApplier) setSecret(c *command.SetSecret, r *command.Result) *job.Error {
	next := &model.Secret{
		Namespace:  a.Namespace,
		Name:       c.Name,
		KeyID:      c.KeyID,
		Ciphertext: c.Ciphertext,
		UpdatedAt:  a.Now,
		UpdatedBy:  a.Actor,
		Rev:        a.Index,
	}

	old := a.rows.Row(next.Key())
	if err := entry.CheckPrecondition(c.Precondition, "secret", c.Name, entry.CopyOrZero(old).Rev); err != nil {
		return err
	}
	r.Existing = old != nil
	if old == nil && entry.CountInNamespace(a.rows, a.Namespace) >= job.MaxSecretsPerNamespace {
		return fact.TooManySecrets.Reject(job.MaxSecretsPerNamespace)
	}

	if old != nil && bytes.Equal(old.Ciphertext, c.Ciphertext) {
		return nil // a new UpdatedAt would make nodes withhold the output of running attempts
	}
	a.rows.Put(next.Key(), next)
	return nil
}

func (a *secretApplier) deleteSecret(c *command.DeleteSecret) *job.Error {
	key := a.NamespacedKey(c.Name)
	old := a.rows.Row(key)
	if old == nil {
		return fact.SecretNotFound.Reject(c.Name)
	}
	if err := entry.CheckPrecondition(c.Precondition, "secret", c.Name, old.Rev); err != nil {
		return err
	}
	a.rows.Remove(key)
	return nil
}

func (a *secretApplier) reencryptSecret(c *command.ReencryptSecret) *job.Error {
	if old := a.rows.Row(model.KeyOf(c.Namespace, c.Name)); old != nil && bytes.Equal(old.Ciphertext, c.OldCiphertext) {
		next := new(*old)
		next.KeyID = c.KeyID
		next.Ciphertext = c.Ciphertext
		a.rows.Put(next.Key(), next)
	}
	return nil
}
